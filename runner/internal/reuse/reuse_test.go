package reuse

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sampleInputs() *Inputs {
	return &Inputs{
		Work: &link.Work{
			Spec: &pipeline.Job{Name: "test", Env: map[string]string{"A": "1"}, Steps: []pipeline.Step{
				{Name: "make", Command: []string{"echo $NARWHAL_BUILD\nmake TAG=${NARWHAL_TAG} $NARWHAL_COMMIT_AUTHOR"}},
				{Name: "release", Command: []string{"echo $NARWHAL_BRANCH"}, Skip: "branch is a; requires main"},
			}},
			Variables: map[string]string{"PROXY": "p", "FLAGS": "$NARWHAL_EVENT"}, Secrets: map[string][]byte{"TOKEN": {1}},
		},
		Builtin: map[string]string{
			"NARWHAL_BUILD": "1", "NARWHAL_TAG": "", "NARWHAL_COMMIT": "aaaa", "NARWHAL_BRANCH": "a", "NARWHAL_EVENT": "push",
		},
		Platform: "docker linux/amd64", Files: []File{{"a", "100644", "11"}},
		Images: map[string]string{"alpine": "sha256:1"}, Artifacts: map[string]string{"build": "1"},
	}
}

func TestKey(t *testing.T) {
	base, err := sampleInputs().Key()
	must(t, err)
	for name, tt := range map[string]struct {
		change  func(*Inputs)
		changed string
	}{
		"contents":            {func(in *Inputs) { in.Files[0].Object = "22" }, "files"},
		"mode":                {func(in *Inputs) { in.Files[0].Mode = "100755" }, "files"},
		"path":                {func(in *Inputs) { in.Files[0].Path = "b" }, "files"},
		"command":             {func(in *Inputs) { in.Work.Spec.Steps[0].Command[0] += " all" }, "definition"},
		"step is not skipped": {func(in *Inputs) { in.Work.Spec.Steps[1].Skip = "" }, "definition variables"},
		"shard":               {func(in *Inputs) { in.Work.Spec.Shard.Total = 2 }, "definition"},
		"env":                 {func(in *Inputs) { in.Work.Spec.Env["A"] = "2" }, "variables"},
		"setting":             {func(in *Inputs) { in.Work.Variables["PROXY"] = "q" }, "variables"},
		"named in a command":  {func(in *Inputs) { in.Builtin["NARWHAL_TAG"] = "v1" }, "variables"},
		"named in a value":    {func(in *Inputs) { in.Builtin["NARWHAL_EVENT"] = "tag" }, "variables"},
		"secret":              {func(in *Inputs) { in.Work.Secrets["TOKEN"] = []byte{2} }, "secrets"},
		"no secrets":          {func(in *Inputs) { in.Work.Secrets = nil }, "secrets"},
		"image":               {func(in *Inputs) { in.Images["alpine"] = "sha256:2" }, "images"},
		"artifacts":           {func(in *Inputs) { in.Artifacts["build"] = "2" }, "artifacts"},
		"executor":            {func(in *Inputs) { in.Platform = "process linux/amd64" }, "platform"},

		"build number":            {func(in *Inputs) { in.Builtin["NARWHAL_BUILD"] = "2" }, ""},
		"commit is not named":     {func(in *Inputs) { in.Builtin["NARWHAL_COMMIT"] = "bbbb" }, ""},
		"named in a skipped step": {func(in *Inputs) { in.Builtin["NARWHAL_BRANCH"] = "b" }, ""},
		"reason of a skip":        {func(in *Inputs) { in.Work.Spec.Steps[1].Skip = "branch is b; requires main" }, ""},
		"scheduling and caches": {func(in *Inputs) {
			j := in.Work.Spec
			j.Priority, j.Concurrency, j.Cache = 5, &pipeline.Concurrency{Group: "b"}, []pipeline.Cache{{Key: "b"}}
		}, ""},
	} {
		in := sampleInputs()
		tt.change(in)
		key, err := in.Key()
		must(t, err)
		if got := strings.Join(key.Changed(base.Parts), " "); got != tt.changed || (key.Digest == base.Digest) != (got == "") {
			t.Errorf("%s: changed parts %q, want %q; same digest: %v", name, got, tt.changed, key.Digest == base.Digest)
		}
	}
}

func TestAutomaticResourcesAreNotInputs(t *testing.T) {
	for _, auto := range []bool{false, true} {
		in := sampleInputs()
		in.Work.Spec.AutoCPU, in.Work.Spec.AutoMemory = auto, auto
		before, err := in.Key()
		must(t, err)
		in.Work.Spec.Resources = pipeline.Resources{CPU: 200, Memory: 128 << 20}
		after, err := in.Key()
		must(t, err)
		if same := before.Digest == after.Digest; same != auto {
			t.Errorf("automatic: %t, same key: %t", auto, same)
		}
	}
}

func TestSelectFiles(t *testing.T) {
	var all []File
	for entry := range strings.FieldsSeq(`README .gitmodules lib/a lib/b lib.txt sub= src/main.c src/doc.md web/.gitattributes
		links/dir>../lib links/chain>file links/file>../README links/through>dir/a links/out>../../x links/abs>/lib
		links/loop>loop root>.`) {
		f := File{Path: entry, Mode: "100644"}
		if name, target, ok := strings.Cut(entry, ">"); ok {
			f = File{name, modeSymlink, target}
		} else if name, ok := strings.CutSuffix(entry, "="); ok {
			f = File{Path: name, Mode: modeSubmodule}
		}
		all = append(all, f)
	}
	selectFiles := func(paths string, clone pipeline.Clone) ([]File, error) {
		spec := &pipeline.Job{Clone: clone, Reuse: &pipeline.Reuse{Paths: strings.Fields(paths)}}
		return SelectFiles(spec, all, func(f File) (string, error) { return f.Object, nil })
	}
	for _, tt := range []struct {
		paths, want string
		submodules  bool
	}{
		{"src !**/*.md", "src/main.c", false},
		{"README", ".gitmodules README sub", true},
		{"links/dir", "lib/a lib/b links/dir", false},
		{"links/chain", "README links/chain links/file", false},
		{"links/through", "lib/a lib/b links/dir links/through", false},
		{"links/out links/abs links/loop", "links/abs links/loop links/out", false},
	} {
		files, err := selectFiles(tt.paths, pipeline.Clone{Submodules: tt.submodules})
		must(t, err)
		var got []string
		for _, f := range files {
			got = append(got, f.Path)
		}
		if want := tt.want + " web/.gitattributes"; strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", tt.paths, got, want)
		}
	}
	if files, err := selectFiles("root", pipeline.Clone{}); err != nil || len(files) != len(all) {
		t.Errorf("a link to the root selects %d of %d files: %v", len(files), len(all), err)
	}
	if _, err := selectFiles("README scr", pipeline.Clone{}); err == nil || !strings.Contains(err.Error(), `"scr"`) {
		t.Errorf("a misspelled path: %v", err)
	}
}

func TestArchiveDigest(t *testing.T) {
	digest := func(app, log string, modified time.Time, names ...string) string {
		dir := t.TempDir()
		for name, text := range map[string]string{"app": app, "log": log} {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
			must(t, os.Chtimes(filepath.Join(dir, name), modified, modified))
		}
		var packed bytes.Buffer
		_, err := archive.Pack(t.Context(), &packed, archive.PackOptions{Root: dir,
			Subsets: []archive.Subset{{Name: "dist", Paths: []string{"app"}}, {Name: "logs", Paths: []string{"log"}}}})
		must(t, err)
		sum, err := ArchiveDigest(t.Context(), &packed, names, archive.Limits{})
		must(t, err)
		return sum
	}
	early, late := time.Unix(1e9, 0), time.Unix(2e9, 0)
	if digest("a", "x", early) != digest("a", "x", late) {
		t.Error("the digest depends on modification times")
	}
	if digest("a", "x", early) == digest("a", "y", early) || digest("a", "x", early, "dist") == digest("b", "x", early, "dist") {
		t.Error("the digest ignores the contents of a file")
	}
	if digest("a", "x", early, "dist") != digest("a", "y", early, "dist") {
		t.Error("the digest depends on a file that the job does not receive")
	}
}
