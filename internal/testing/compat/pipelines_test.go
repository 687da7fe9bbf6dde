package compat

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

func TestPipelineExamples(t *testing.T) {
	t.Parallel()
	examples, old := get(t, releasedExamples), get(t, released.probe).Rejected
	accepted := 0
	for name := range examples {
		if stagesPassed(old[name]) > 0 {
			accepted++
		}
	}
	requireCount(t, "valid narwhal.yml examples", accepted, 147)
	reportBreaks(t, compareRejections(old, get(t, current.probe).Rejected),
		`Keep accepting these files; report a warning or make the restriction opt-in. "git show 9c40280:FILE" prints one.`)
}

// releasedExamples returns every text in the release's tree that may be a narwhal.yml, by location.
// The release's parser decides which of them are valid.
func releasedExamples() (map[string][]byte, error) {
	tree, err := released.tree()
	if err != nil {
		return nil, err
	}
	root, examples := os.DirFS(tree), map[string][]byte{}
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		extract := extractors[path.Ext(name)]
		if err != nil || entry.IsDir() || extract == nil {
			return err
		}
		data, err := fs.ReadFile(root, name)
		maps.Copy(examples, extract(name, data))
		return err
	})
	return examples, err
}

// extractors return the YAML texts in a file, by the file's extension.
var extractors = map[string]func(name string, data []byte) map[string][]byte{
	".yml":   func(name string, data []byte) map[string][]byte { return map[string][]byte{name: data} },
	".md":    markdownExamples,
	".txt":   archiveExamples,
	".txtar": archiveExamples,
}

var yamlBlock = regexp.MustCompile("(?ms)^```ya?ml\n(.*?)^```$")

func markdownExamples(name string, data []byte) map[string][]byte {
	examples := map[string][]byte{}
	for _, match := range yamlBlock.FindAllSubmatchIndex(data, -1) {
		line := 1 + strings.Count(string(data[:match[0]]), "\n")
		examples[fmt.Sprintf("%s:%d", name, line)] = data[match[2]:match[3]]
	}
	return examples
}

func archiveExamples(name string, data []byte) map[string][]byte {
	examples := map[string][]byte{}
	for _, f := range txtar.Parse(data).Files {
		if path.Ext(f.Name) == ".yml" {
			examples[fmt.Sprintf("%s (%s)", name, f.Name)] = f.Data
		}
	}
	return examples
}

// stagesPassed returns how many of the two stages, reading and planning, an example passed.
// A valid file can fail planning, for example if it has a required input.
func stagesPassed(rejection string) int {
	switch {
	case rejection == "":
		return 2
	case strings.HasPrefix(rejection, "plan: "):
		return 1
	default:
		return 0
	}
}

func compareRejections(old, updated map[string]string) (breaks []string) {
	for name, rejection := range updated {
		if stagesPassed(rejection) < stagesPassed(old[name]) {
			firstLine, _, _ := strings.Cut(rejection, "\n")
			breaks = append(breaks, name+": "+firstLine)
		}
	}
	return breaks
}

func TestPipelineExamplesDetectsBreaks(t *testing.T) {
	t.Parallel()
	old := get(t, released.probe).Rejected
	if stagesPassed(old[".golangci.yml"]) != 0 {
		t.Fatal("the probe accepted .golangci.yml as a pipeline")
	}
	broken := maps.Clone(old)
	broken[".golangci.yml"] = "read: reworded error"
	broken["narwhal.yml"] = "read: unknown key"
	broken["pipeline/testdata/again.txt (retry.yml)"] = "plan: too many jobs"
	wantBreaks(t, compareRejections(old, broken),
		"narwhal.yml: read: unknown key",
		"pipeline/testdata/again.txt (retry.yml): plan: too many jobs",
	)
}
