package supervise_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// newArchiveJob returns a job with the directory layout that nodes use: InDir and OutDir next to the workspace.
func newArchiveJob(t *testing.T, commands ...string) (j *job, workspace string) {
	t.Helper()
	j = newJob(t, commands...)
	workspace = filepath.Join(j.dir, "src")
	for _, dir := range []string{workspace, filepath.Join(j.dir, supervise.InDir), filepath.Join(j.dir, supervise.OutDir)} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	j.task.Dir = workspace
	return j, workspace
}

func (j *job) outFiles() (names []string) {
	j.t.Helper()
	entries, err := os.ReadDir(filepath.Join(j.dir, supervise.OutDir))
	if err != nil {
		j.t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func (j *job) archivePaths(name string) (paths []string) {
	j.t.Helper()
	file, err := os.Open(filepath.Join(j.dir, supervise.OutDir, name))
	if err != nil {
		j.t.Fatal(err)
	}
	defer file.Close()
	sum, err := archive.List(j.t.Context(), file, archive.Limits{})
	if err != nil {
		j.t.Fatal(err)
	}
	for _, e := range sum.Entries {
		if !e.Mode.IsDir() {
			paths = append(paths, e.Path)
		}
	}
	return paths
}

func TestArchives(t *testing.T) {
	build := "mkdir -p dist cache; echo app > dist/app; echo log > dist/log; echo x > cache/x; echo '<testsuite/>' > r.xml"
	template := &supervise.Artifacts{Paths: []string{"dist"}, Exclude: []string{"dist/log"}, File: "artifacts", JUnit: []string{"*.xml"}, JUnitFile: "junit"}
	for name, c := range map[string]struct {
		last string
		when pipeline.RunOn
		out  []string
	}{
		"errored, too long":  {strings.Repeat(" ", pipeline.MaxScript+1), pipeline.Always, []string{"artifacts", "junit"}},
		"passed":             {"true", "", []string{"artifacts", "cache-0", "junit"}},
		"failed":             {"exit 1", "", []string{"junit"}},
		"failed, always":     {"exit 1", pipeline.Always, []string{"artifacts", "junit"}},
		"failed, on failure": {"exit 1", pipeline.OnFailure, []string{"artifacts", "junit"}},
		"passed, on failure": {"true", pipeline.OnFailure, []string{"cache-0", "junit"}},
	} {
		t.Run(name, func(t *testing.T) {
			j, _ := newArchiveJob(t, build, c.last)
			artifacts := *template
			artifacts.When = c.when
			j.task.Artifacts = &artifacts
			j.task.Caches = []supervise.Cache{{Name: "cache c-1", Key: "c-1", Paths: []string{"cache"}, File: "cache-0"},
				{Name: "cache none", Key: "none", Paths: []string{"nowhere"}, File: "cache-1"}}
			j.run(t.Context())
			if got := j.outFiles(); !slices.Equal(got, c.out) {
				t.Fatalf("OutDir contains %q, want %q; system log: %s", got, c.out, j.systemLog())
			}
			if slices.Contains(c.out, "artifacts") && !slices.Equal(j.archivePaths("artifacts"), []string{"dist/app"}) {
				t.Errorf("artifacts = %q, want only dist/app", j.archivePaths("artifacts"))
			}
			var saved []string
			for _, r := range j.records() {
				if r.Kind == supervise.RecordSaved {
					saved = append(saved, r.Saved.File)
				}
			}
			if slices.Sort(saved); !slices.Equal(saved, c.out) {
				t.Errorf("saved archives in the journal = %q, want %q", saved, c.out)
			}
		})
	}
}

func TestCacheRoundTrip(t *testing.T) {
	home := t.TempDir()
	j, _ := newArchiveJob(t, "mkdir -p deps ~/.m2; echo one > deps/one; echo two > ~/.m2/two")
	paths := []string{"deps", "~/.m2"}
	j.task.Env = append(j.task.Env, "HOME="+home)
	j.task.Caches = []supervise.Cache{{Name: "cache d", Key: "d", Paths: paths, File: "d"}}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	next, _ := newArchiveJob(t, "cat deps/one ~/.m2/two")
	other := t.TempDir()
	next.task.Env = append(next.task.Env, "HOME="+other)
	next.task.Restore = []supervise.Restore{{Name: "cache d", Archive: "d", Paths: paths, Optional: true},
		{Name: "cache e", Archive: "e", Paths: paths, Optional: true}}
	data, err := os.ReadFile(filepath.Join(j.dir, supervise.OutDir, "d"))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(data), archive.CacheMarker) {
		t.Errorf("the cache starts with %.20q, want the cache marker", data)
	}
	if err := os.WriteFile(filepath.Join(next.dir, supervise.InDir, "d"), data, 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, next.run(t.Context()), fsm.Passed, "", 0, "")
	if got := next.output(); got != "0 one\n0 two\n" {
		t.Errorf("output = %q", got)
	}
	if !strings.Contains(next.systemLog(), "restored cache d: 2 files") || !strings.Contains(next.systemLog(), "cache e could not be restored") {
		t.Errorf("system log = %q", next.systemLog())
	}
	// A required archive that is corrupt fails the job.
	next.task.Restore = []supervise.Restore{{Name: "artifacts of build", Archive: "d"}}
	if err := os.WriteFile(filepath.Join(next.dir, supervise.InDir, "d"), data[:len(data)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, next.run(t.Context()), fsm.Errored, "", 0, "artifacts of build could not be restored: ")
}

// Each job of the process executor has another directory.
func TestArchivesWithPathOfJob(t *testing.T) {
	for name, c := range map[string]struct {
		fill     string
		portable bool
	}{
		"script":       {`echo "#!$PWD/python" >d/pip`, false},
		"link":         {`ln -s "$PWD/d/python" d/python3`, false},
		"activate":     {`mkdir d/bin; echo "VIRTUAL_ENV=$PWD/d" >d/bin/activate`, false},
		"CMake":        {`echo "# For build in directory: $PWD/d" >d/CMakeCache.txt`, false},
		"log":          {`echo "compiled $PWD/a.c" >d/log`, true},
		"shim of pnpm": {`mkdir -p d/node_modules/.bin; printf '#!/bin/sh\nNODE_PATH=%s\n' "$PWD" >d/node_modules/.bin/tsc`, true},
	} {
		t.Run(name, func(t *testing.T) {
			j, _ := newArchiveJob(t, "mkdir d; "+c.fill)
			j.task.Caches = []supervise.Cache{{Name: "cache d", Key: "d", Paths: []string{"d"}, File: "cache"}}
			j.task.Artifacts = &supervise.Artifacts{Paths: []string{"d"}, File: "artifacts"}
			expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")

			want, messages := []string{"artifacts"}, 2
			if c.portable {
				want, messages = []string{"artifacts", "cache"}, 0
			}
			if !slices.Equal(j.outFiles(), want) || strings.Count(j.systemLog(), "this job's path") != messages {
				t.Errorf("saved %q, want %q; system log = %q", j.outFiles(), want, j.systemLog())
			}
		})
	}
}

func TestArchivesAfterTimeoutOrPackError(t *testing.T) {
	j, _ := newArchiveJob(t, "echo a > a; sleep 600")
	j.task.Timeout = 5 * time.Second // long enough to write the file on a busy host
	j.task.Artifacts = &supervise.Artifacts{Paths: []string{"a"}, When: pipeline.Always, File: "artifacts"}
	j.task.Caches = []supervise.Cache{{Name: "cache", Paths: []string{"a"}, File: "cache-0"}}
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseTimeout, 143, "the job timed out")
	if got := j.outFiles(); !slices.Equal(got, []string{"artifacts"}) {
		t.Errorf("OutDir contains %q, want only the artifacts", got)
	}
	j, workspace := newArchiveJob(t, "echo a > a")
	j.task.Artifacts = &supervise.Artifacts{Paths: []string{"["}, File: "artifacts"}
	expect(t, j.run(t.Context()), fsm.Errored, "", 0, "save artifacts: ")
	if got := j.outFiles(); len(got) != 0 {
		t.Errorf("OutDir contains %q, want no files", got)
	}
	if _, err := os.Stat(filepath.Join(workspace, "a")); err != nil {
		t.Error(err)
	}
}

// TestArchiveSizeLimits checks that a job cannot fill the disk with archives. It uses random bytes, which do not
// compress. Caches and artifacts have separate limits. Oversized artifacts are a config error, because another node
// would fail too.
func TestArchiveSizeLimits(t *testing.T) {
	j, _ := newArchiveJob(t, "head -c 200000 /dev/urandom > big; head -c 1000000 /dev/zero > zeros")
	j.task.CacheLimit, j.task.ArtifactsLimit = 100_000, 1_000_000
	j.task.Artifacts = &supervise.Artifacts{Paths: []string{"zeros"}, File: "artifacts"}
	j.task.Caches = []supervise.Cache{{Name: "cache", Paths: []string{"big"}, File: "cache-0"}}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	if got := j.outFiles(); !slices.Equal(got, []string{"artifacts"}) {
		t.Errorf("OutDir contains %q, want only the artifacts", got)
	}
	for _, a := range []supervise.Artifacts{{Paths: []string{"big"}, File: "artifacts"}, {JUnit: []string{"big"}, JUnitFile: "junit"}} {
		j, _ = newArchiveJob(t, "head -c 200000 /dev/urandom > big")
		j.task.CacheLimit, j.task.ArtifactsLimit = 1_000_000, 100_000
		j.task.Artifacts = &a
		expect(t, j.run(t.Context()), fsm.Errored, fsm.CauseConfig, 0, "too large: the archive exceeds this node's limit of 97.7 KiB")
		if got := j.outFiles(); len(got) != 0 {
			t.Errorf("OutDir contains %q, want no files", got)
		}
	}
}

// TestCancelBeforeArtifactsAreSaved checks that a job does not pass unless its artifacts were saved, even if all
// steps passed.
func TestCancelBeforeArtifactsAreSaved(t *testing.T) {
	j, _ := newArchiveJob(t, "echo app > app; sleep 600 &") // the background process delays packing
	j.task.Artifacts = &supervise.Artifacts{Paths: []string{"app"}, File: "artifacts"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan fsm.Outcome, 1)
	go func() { done <- j.run(ctx) }()
	for ended := false; !ended; time.Sleep(time.Millisecond) {
		records, _ := supervise.ReadJournal(j.journal()) // the journal may not exist yet
		ended = slices.ContainsFunc(records, func(r supervise.Record) bool { return r.Kind == supervise.RecordStep })
	}
	cancel()
	if o, files := <-done, j.outFiles(); o.Status == fsm.Passed && len(files) == 0 {
		t.Errorf("the job passed without saving its artifacts: %+v", o)
	}
}
