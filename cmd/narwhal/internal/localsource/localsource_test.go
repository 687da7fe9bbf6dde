package localsource

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/pipeline"
)

func TestIncludes(t *testing.T) {
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Mkdir(filepath.Join(dir, "ci"), 0o755))
	must(os.WriteFile(filepath.Join(dir, "ci", "a.yml"), []byte("steps: [{command: tagged}]"), 0o644))
	must(os.Symlink("ci", filepath.Join(dir, "link")))
	for _, args := range []string{"init --initial-branch=main", "add .", "commit --no-gpg-sign -m a", "tag --no-sign v1"} {
		_, err := bundle.Git(t.Context(), dir, strings.Fields("-c user.name=a -c user.email=a@example.com "+args)...)
		must(err)
	}
	must(os.WriteFile(filepath.Join(dir, "ci", "a.yml"), []byte("steps: [{command: edited}]"), 0o644))
	root, _ := Root(filepath.Join(dir, "ci"))
	for include, want := range map[string]string{
		"ci/a.yml":                                "edited",
		"link/a.yml":                              "symbolic link",
		"{repo: a/b, ref: v1, path: ci/a.yml}":    "tagged",
		"{repo: a/b, ref: v1, path: link/a.yml}":  "symbolic link",
		"{repo: a/b, ref: main, path: ci/a.yml}":  "no such tag",
		"{repo: a/other, ref: v1, path: c/a.yml}": "--include-repo a/other=",
	} {
		source := pipeline.Source{
			Files: []pipeline.Document{{Path: "narwhal.yml", Data: []byte("include: " + include)}},
			Tree:  root, OpenRepo: Clones{"a/b": dir}.Opener(t.Context()),
		}
		var got []byte
		file, err := source.Read(pipeline.Options{}, nil)
		if err == nil {
			got, err = file.Expand()
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %q", include, got, want)
		}
	}
}
