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

func TestPipelineExamples(t *testing.T) { forEachRelease(t, guardPipelineExamples) }

func guardPipelineExamples(t *testing.T, released *version) {
	old := get(t, released.probe).Rejected
	accepted := 0
	for _, rejection := range old {
		if stagesPassed(rejection) > 0 {
			accepted++
		}
	}
	released.requireCount(t, "valid narwhal.yml examples", accepted)
	released.reportBreaks(t, compareRejections(old, get(t, current.probe).Rejected),
		`Keep accepting these files; report a warning or make the restriction opt-in. "git show COMMIT:FILE" prints one.`)
}

// example is the text of a pipeline file, or the files of a repository by path.
type example struct {
	Text []byte
	Tree map[string][]byte
}

// pipelineExamples returns every text in a release's tree that may be a pipeline, by "COMMIT:LOCATION". The release's
// parser decides which of them are valid. For the working tree, it returns the examples of all releases.
func pipelineExamples(v *version) (map[string]example, error) {
	examples := map[string]example{}
	for _, released := range releases {
		if v != current && v != released {
			continue
		}
		tree, err := released.tree()
		if err != nil {
			return nil, err
		}
		root := os.DirFS(tree)
		err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
			extract := extractors[path.Ext(name)]
			if err != nil || entry.IsDir() || extract == nil {
				return err
			}
			if path.Dir(name) == "pipeline/testdata/reuse" {
				extract = treeExamples
			}
			data, err := fs.ReadFile(root, name)
			maps.Copy(examples, extract(released.commit.Name()+":"+name, data))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return examples, nil
}

// extractors return the YAML texts in a file, by the file's extension.
var extractors = map[string]func(name string, data []byte) map[string]example{
	".yml":   func(name string, data []byte) map[string]example { return map[string]example{name: {Text: data}} },
	".md":    markdownExamples,
	".txt":   archiveExamples,
	".txtar": archiveExamples,
}

var yamlBlock = regexp.MustCompile("(?ms)^```ya?ml\n(.*?)^```$")

func markdownExamples(name string, data []byte) map[string]example {
	examples := map[string]example{}
	for _, match := range yamlBlock.FindAllSubmatchIndex(data, -1) {
		line := 1 + strings.Count(string(data[:match[0]]), "\n")
		examples[fmt.Sprintf("%s:%d", name, line)] = example{Text: data[match[2]:match[3]]}
	}
	return examples
}

func archiveExamples(name string, data []byte) map[string]example {
	examples := map[string]example{}
	for _, f := range txtar.Parse(data).Files {
		if path.Ext(f.Name) == ".yml" {
			examples[fmt.Sprintf("%s (%s)", name, f.Name)] = example{Text: f.Data}
		}
	}
	return examples
}

// treeExamples reads an archive of repositories with includes or several pipelines. Its files are named CASE/PATH.
func treeExamples(name string, data []byte) map[string]example {
	examples := map[string]example{}
	for _, f := range txtar.Parse(data).Files {
		if dir, file, ok := strings.Cut(f.Name, "/"); ok {
			key := fmt.Sprintf("%s (%s)", name, dir)
			if examples[key].Tree == nil {
				examples[key] = example{Tree: map[string][]byte{}}
			}
			examples[key].Tree[file] = f.Data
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
	for name, before := range old {
		if rejection, ok := updated[name]; !ok {
			breaks = append(breaks, name+": not probed")
		} else if stagesPassed(rejection) < stagesPassed(before) {
			firstLine, _, _ := strings.Cut(rejection, "\n")
			breaks = append(breaks, name+": "+firstLine)
		}
	}
	return breaks
}

func TestPipelineExamplesDetectsBreaks(t *testing.T) {
	t.Parallel()
	old := get(t, releases[1].probe).Rejected
	if stagesPassed(old["b1312b20:.golangci.yml"]) != 0 {
		t.Fatal("the probe accepted .golangci.yml as a pipeline")
	}
	broken := maps.Clone(old)
	broken["b1312b20:.golangci.yml"] = "read: reworded error"
	broken["b1312b20:narwhal.yml"] = "read: unknown key"
	broken["b1312b20:pipeline/testdata/reuse/include.txt (order)"] = "plan: too many jobs"
	delete(broken, "b1312b20:pipeline/testdata/real/deploy.yml")
	wantBreaks(t, compareRejections(old, broken),
		"b1312b20:narwhal.yml: read: unknown key",
		"b1312b20:pipeline/testdata/reuse/include.txt (order): plan: too many jobs",
		"b1312b20:pipeline/testdata/real/deploy.yml: not probed",
	)
}
