package pipeline

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// memoryTree holds files by path. Those of other repositories have the path REPO@REF:PATH. A file that starts with
// "-> " is a symbolic link.
type memoryTree map[string]string

func (m memoryTree) ReadFile(name string) ([]byte, error) {
	if data, ok := m[name]; ok {
		return []byte(data), nil
	}
	return nil, fs.ErrNotExist
}

func (m memoryTree) ReadDir(dir string) (map[string]fs.FileMode, error) {
	entries := map[string]fs.FileMode{}
	for name, data := range m {
		rest, inside := strings.CutPrefix(name, dir+"/")
		switch first, _, nested := strings.Cut(rest, "/"); {
		case !inside && dir != ".":
		case nested:
			entries[first] = fs.ModeDir
		case strings.HasPrefix(data, "-> "):
			entries[first] = fs.ModeSymlink
		default:
			entries[first] = 0
		}
	}
	if len(entries) == 0 {
		return nil, fs.ErrNotExist
	}
	return entries, nil
}

func (m memoryTree) openRepo(repo, ref string) (Tree, error) {
	other := memoryTree{}
	for name, data := range m {
		if rest, ok := strings.CutPrefix(name, repo+"@"+ref+":"); ok {
			other[rest] = data
		}
	}
	if len(other) == 0 {
		return nil, ErrUnknownRef
	}
	return other, nil
}

func (m memoryTree) read() (*File, error) {
	source, err := Find(m, "")
	if err != nil {
		return nil, err
	}
	source.OpenRepo = m.openRepo
	return source.Read(Options{}, nil)
}

// checkExpansion checks that the output of Expand needs no other file, and has the same plan as f.
func checkExpansion(t *testing.T, f *File) {
	t.Helper()
	data, err := f.Expand()
	if err != nil {
		t.Fatal(err)
	}
	tree := memoryTree{"narwhal.yml": string(data)}
	if f.pipelines != nil {
		tree = memoryTree{}
		for _, doc := range strings.Split("\n"+string(data), "\n"+DocumentHeader)[1:] {
			name, text, _ := strings.Cut(doc, "\n")
			tree[name] = text + "\n"
		}
	}
	again, err := tree.read()
	if err != nil {
		t.Fatalf("the expanded file is invalid: %v\n%s", err, data)
	}
	for _, facts := range []Facts{onMain, {Event: "tag", Tag: "v1", Changed: []string{"a"}, ChangedKnown: true}} {
		want, wantErr := f.Plan(facts)
		got, err := again.Plan(facts)
		if want.Warnings, got.Warnings = nil, nil; !reflect.DeepEqual(got, want) || (err == nil) != (wantErr == nil) {
			t.Fatalf("the expanded file\n%s\nhas the plan\n%s%v\nwant\n%s%v", data, got, err, want, wantErr)
		}
	}
}

func TestExpandKeepsThePlanOfEverySample(t *testing.T) {
	for _, s := range samples(t) {
		f, err := Read("narwhal.yml", s.data, Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Run(s.name, func(t *testing.T) { checkExpansion(t, f) })
	}
}

// reuseCases returns the trees in an archive of testdata/reuse, by name. A file named CASE/PATH belongs to CASE.
func reuseCases(script *txtar.Archive) (names []string, trees map[string]memoryTree) {
	trees = map[string]memoryTree{}
	for _, f := range script.Files {
		if name, file, ok := strings.Cut(f.Name, "/"); ok {
			if trees[name] == nil {
				names, trees[name] = append(names, name), memoryTree{}
			}
			trees[name][file] = string(f.Data)
		}
	}
	return names, trees
}

func reuseScripts(t testing.TB) map[string]*txtar.Archive {
	paths, _ := filepath.Glob("testdata/reuse/*.txt")
	scripts := map[string]*txtar.Archive{}
	for _, name := range paths {
		script, err := txtar.ParseFile(name)
		if err != nil {
			t.Fatal(err)
		}
		scripts[name] = script
	}
	if len(scripts) == 0 {
		t.Fatal("no scripts")
	}
	return scripts
}

// TestReuseScripts compares the plan or the errors of each case with the file CASE.want that follows its files.
func TestReuseScripts(t *testing.T) {
	for file, script := range reuseScripts(t) {
		names, trees := reuseCases(script)
		out := &txtar.Archive{Comment: script.Comment}
		for _, name := range names {
			got, want := describeTree(t, trees[name]), ""
			for _, f := range script.Files {
				if f.Name == name+".want" {
					want = string(f.Data)
				} else if strings.HasPrefix(f.Name, name+"/") {
					out.Files = append(out.Files, f)
				}
			}
			out.Files = append(out.Files, txtar.File{Name: name + ".want", Data: []byte(got)})
			if got != want && !*rewrite {
				t.Errorf("%s, %s: got\n%s\nwant\n%s", file, name, got, want)
			}
		}
		if *rewrite {
			if err := os.WriteFile(file, txtar.Format(out), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// defaultRows matches the rows of a plan that have their default values.
var defaultRows = regexp.MustCompile(`(?m)^  (image +ubuntu|resources +cpu 1000m, memory 1Gi|timeout +1h0m0s|step step-1)\n`)

// describeTree is like goldenOutput. A facts line can start with schedule=PIPELINE.
func describeTree(t *testing.T, tree memoryTree) string {
	f, err := tree.read()
	if err != nil {
		checkErrors(t, err)
		return err.Error() + "\n"
	}
	checkExpansion(t, f)
	var b strings.Builder
	for _, w := range f.Warnings {
		fmt.Fprintln(&b, w.Warning())
	}
	b.WriteString(planText(t, f, onMain))
	for line := range strings.Lines(tree["facts"]) {
		fmt.Fprintf(&b, "\n== %s", line)
		name, scheduled := strings.CutPrefix(strings.TrimSpace(line), "schedule=")
		if scheduled {
			line = "event=schedule"
		}
		facts := parseFacts(t, line)
		facts.Pipeline = name
		b.WriteString(planText(t, f, facts))
	}
	return defaultRows.ReplaceAllString(b.String(), "")
}

// reuseExamples returns the examples of docs/includes-and-plugins.md. The first line of a block names its file, and the
// blocks under one heading form a tree.
func reuseExamples(t *testing.T) (trees []memoryTree) {
	t.Helper()
	doc, err := os.ReadFile("../docs/includes-and-plugins.md")
	if err != nil {
		t.Fatal(err)
	}
	for section := range strings.SplitSeq(string(doc), "\n##") {
		tree := memoryTree{}
		for _, m := range regexp.MustCompile("(?ms)^```yaml\n(?:# (\\S+)\n)?(.*?)^```$").FindAllStringSubmatch(section, -1) {
			if tree[m[1]] = m[2]; m[1] == "" {
				t.Errorf("this block does not name its file:\n%s", m[2])
			}
		}
		if len(tree) > 0 {
			trees = append(trees, tree)
		}
	}
	return trees
}

func TestReuseDocs(t *testing.T) {
	schema, trees := compileSchema(t), reuseExamples(t)
	if len(trees) < 4 {
		t.Errorf("only %d examples", len(trees))
	}
	for _, tree := range trees {
		f, err := tree.read()
		if err != nil || len(f.Warnings) > 0 {
			t.Fatalf("%v: error %v, file %+v", slices.Collect(maps.Keys(tree)), err, f)
		}
		planText(t, f, onMain)
		checkExpansion(t, f)
		for name, data := range tree {
			if err := schema.Validate(asJSON(t, []byte(data))); err != nil {
				t.Errorf("%s: %v", path.Base(name), err)
			}
		}
	}
}

// includeKeys returns the keys of "include", as "section.key", that reuseExamples use.
func includeKeys(t *testing.T) map[string]bool {
	used := map[string]bool{}
	for _, tree := range reuseExamples(t) {
		for _, data := range tree {
			walkSections(asJSON(t, []byte(data)), object(topSection), func(v map[string]any, sec *section) {
				for key := range v {
					if sec == includeSection || sec == topSection && key == "include" {
						used[sec.id+"."+key] = true
					}
				}
			})
		}
	}
	return used
}
