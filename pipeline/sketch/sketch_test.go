package sketch

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"
	"pgregory.net/rapid"

	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files; review the diff afterwards")

const goldenName = "WANT narwhal.yml"

// TestSketches runs the txtar archives in testdata/*.txt. Each has a repository's files and the expected pipeline.
func TestSketches(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) < 10 {
		t.Fatalf("found %d archives, want at least 10; error %v", len(paths), err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			script, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			root := fstest.MapFS{}
			out := &txtar.Archive{Comment: script.Comment}
			var want []byte
			for _, f := range script.Files {
				if f.Name == goldenName {
					want = f.Data
					continue
				}
				root[f.Name] = &fstest.MapFile{Data: f.Data}
				out.Files = append(out.Files, f)
			}
			got := File(root)
			checkValid(t, got)
			if *rewrite {
				out.Files = append(out.Files, txtar.File{Name: goldenName, Data: got})
				if err := os.WriteFile(path, txtar.Format(out), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if !bytes.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

// Users will uncomment the deploy job, so it must be valid, and a new push must not cancel it.
func TestDeployment(t *testing.T) {
	head, deploy, ok := strings.Cut(string(File(fstest.MapFS{"go.mod": {Data: []byte("module a\n")}, "Cargo.toml": {Data: []byte("[package]\n")}})), "  # deploy:\n")
	if !ok {
		t.Fatal("the file has no commented-out deploy job")
	}
	f, err := pipeline.Read("narwhal.yml", []byte(head+"  deploy:\n"+strings.ReplaceAll(deploy, "  # ", "  ")), pipeline.Options{})
	if err != nil || len(f.Warnings) > 0 {
		t.Fatalf("%v %v", err, f)
	}
	p, err := f.Plan(pipeline.Facts{Repo: "acme/api", Ref: "refs/heads/main", Branch: "main", Event: "push"})
	if err != nil {
		t.Fatal(err)
	}
	job := p.Jobs[len(p.Jobs)-1]
	if c := job.Concurrency; job.Name != "deploy" || c == nil || c.CancelInProgress || c.PerBuild || c.Group != "acme/api/deploy" || len(job.Needs) != len(p.Jobs)-1 {
		t.Errorf("unexpected concurrency %+v or needs %q", c, job.Needs)
	}
}

type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// checkValid checks that a generated file is valid, has no warnings and plans at least one job.
func checkValid(t reporter, file []byte) pipeline.Pipeline {
	t.Helper()
	f, err := pipeline.Read("narwhal.yml", file, pipeline.Options{})
	if err != nil || len(f.Warnings) > 0 {
		t.Fatalf("%v %v\n%s", err, f, file)
	}
	p, err := f.Plan(pipeline.Facts{Event: "push", Branch: "main", Repo: "a/b", Ref: "refs/heads/main"})
	if err != nil || len(p.Jobs) == 0 {
		t.Fatalf("%d jobs, %v\n%s", len(p.Jobs), err, file)
	}
	return p
}

// TestAnyRoot generates pipelines for random combinations of the detected files, with valid and invalid contents.
func TestAnyRoot(t *testing.T) {
	names := []string{
		"go.mod", "go.sum", "package.json", "package-lock.json", "yarn.lock", ".yarnrc.yml", "pnpm-lock.yaml", ".nvmrc",
		"pyproject.toml", "requirements.txt", "uv.lock", "poetry.lock", "setup.py", ".python-version", "pytest.ini",
		"Cargo.toml", "Cargo.lock", "Makefile", "CMakeLists.txt", "meson.build", "configure", "a.sh", "scripts/b.sh", "test/a.bats",
	}
	content := rapid.SampledFrom([]string{
		"", "go 1.26.3\n", "go 999999.1: x\n", "v22\n", "22: [", "3.12.1\n", `{"scripts": {"test": "x", "lint": "y", "build": 1}}`, `{"scripts": []}`,
		"{", "test:\n\tgo\n", "test := 1\n", "check: all\n", "\x00\xff", "pytest\n",
	})
	rapid.Check(t, func(t *rapid.T) {
		root := fstest.MapFS{}
		for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom(names), rapid.ID).Draw(t, "names") {
			root[name] = &fstest.MapFile{Data: []byte(content.Draw(t, name))}
		}
		checkValid(t, File(root))
	})
}
