package runner

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// fakeBlobs stores blobs as files and pretends to replicate them to the node "second".
type fakeBlobs struct {
	dir    string
	copied []string
	alone  bool  // Copy fails
	err    error // returned by Path
}

func (s *fakeBlobs) Put(_ context.Context, r io.Reader, limit int64) (string, int64, error) {
	data, err := io.ReadAll(r)
	if err != nil || int64(len(data)) > limit {
		return "", 0, fmt.Errorf("%d bytes: %w", len(data), errors.Join(err, errors.New("too large")))
	}
	sum := sha256.Sum256(data)
	digest := hex.EncodeToString(sum[:])
	return digest, int64(len(data)), os.WriteFile(filepath.Join(s.dir, digest), data, 0o444)
}

func (s *fakeBlobs) Path(_ context.Context, b fsm.Blob) (string, error) {
	path := filepath.Join(s.dir, b.Digest)
	if s.err != nil {
		return "", s.err
	}
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("blob %.8s: %w", b.Digest, ErrNoBlob)
	}
	return path, nil
}

func (s *fakeBlobs) Copy(_ context.Context, b fsm.Blob) (fsm.NodeID, error) {
	if s.alone {
		return "", errors.New("there is no other node")
	}
	s.copied = append(s.copied, b.Digest)
	return "second", nil
}

// fakeCaches is an in-memory cache index, ordered from oldest to newest.
type fakeCaches struct {
	entries []fsm.CacheEntry
	used    int
	err     error
}

func (c *fakeCaches) Find(_ context.Context, repo string, scopes []string, key string, restore []string) (fsm.CacheEntry, bool, error) {
	for i, prefix := range append([]string{key}, restore...) {
		for _, scope := range scopes {
			for _, e := range slices.Backward(c.entries) {
				if e.Repo == repo && e.Scope == scope && (e.Key == prefix || i > 0 && strings.HasPrefix(e.Key, prefix)) {
					return e, true, c.err
				}
			}
		}
	}
	return fsm.CacheEntry{}, false, c.err
}

func (c *fakeCaches) Save(_ context.Context, e fsm.CacheEntry) error {
	if slices.ContainsFunc(c.entries, func(o fsm.CacheEntry) bool { return o.Repo == e.Repo && o.Scope == e.Scope && o.Key == e.Key }) {
		return nil
	}
	c.entries = append(c.entries, e)
	return nil
}

func (c *fakeCaches) Used(context.Context, fsm.CacheEntry) error { c.used++; return nil }

func (c *fakeCaches) Drop(_ context.Context, e fsm.CacheEntry) error {
	c.entries = slices.DeleteFunc(c.entries, func(o fsm.CacheEntry) bool { return o.Key == e.Key && o.Scope == e.Scope })
	return nil
}

// archiveFixture is an archiveTransfer with fake dependencies and a captured job log.
type archiveFixture struct {
	*archiveTransfer
	t         *testing.T
	blobStore *fakeBlobs
	index     *fakeCaches
	now       time.Time
	wantText  []string
}

func newArchiveFixture(t *testing.T) *archiveFixture {
	w := &archiveFixture{t: t, blobStore: &fakeBlobs{dir: t.TempDir()}, index: &fakeCaches{},
		now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	w.archiveTransfer = &archiveTransfer{node: "here", blobs: w.blobStore, caches: w.index,
		log: slog.New(slog.DiscardHandler), now: func() time.Time { return w.now }, hardLink: true}
	return w
}

func (w *archiveFixture) logf(format string, args ...any) {
	w.wantText = append(w.wantText, fmt.Sprintf(format, args...))
}

func (w *archiveFixture) logContains(text string) bool {
	return slices.ContainsFunc(w.wantText, func(line string) bool { return strings.Contains(line, text) })
}

// task returns a task whose workspace contains the given files.
func (w *archiveFixture) task(spec pipeline.Job, files map[string]string) executor.Task {
	w.t.Helper()
	dir := w.t.TempDir()
	t := executor.Task{Dir: dir, Workspace: filepath.Join(dir, "src"), Work: link.Work{
		Spec: &spec, Commit: fsm.Commit{Repo: "acme/api"}, Scopes: []string{"pull/1", "repo"},
	}}
	for name, text := range files {
		w.write(filepath.Join(t.Workspace, name), text)
	}
	for _, d := range []string{t.Workspace, filepath.Join(dir, "out")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			w.t.Fatal(err)
		}
	}
	return t
}

func (w *archiveFixture) write(path, text string) {
	w.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		w.t.Fatal(err)
	}
}

// writeOutput packs files into an archive in the attempt's output directory.
func (w *archiveFixture) writeOutput(t executor.Task, name string, files map[string]string) {
	w.t.Helper()
	dir := w.t.TempDir()
	for path, text := range files {
		w.write(filepath.Join(dir, path), text)
	}
	var buf bytes.Buffer
	if _, err := archive.Pack(context.Background(), &buf,
		archive.PackOptions{Places: archive.Places{Root: dir}, Paths: []string{"."}}); err != nil {
		w.t.Fatal(err)
	}
	w.write(filepath.Join(t.Dir, "out", name), buf.String())
}

func (w *archiveFixture) mustFetchInputs(t *executor.Task) {
	w.t.Helper()
	if err := w.fetchInputs(context.Background(), t, w.logf); err != nil {
		w.t.Fatal(err)
	}
}

func (w *archiveFixture) mustCollect(t executor.Task, o fsm.Outcome) fsm.Outcome {
	w.t.Helper()
	o, err := w.collect(context.Background(), t, o, w.logf)
	if err != nil {
		w.t.Error(err)
	}
	return o
}

func gomod(policy pipeline.CachePolicy) pipeline.Job {
	return pipeline.Job{Cache: []pipeline.Cache{{Key: "gomod-${checksum:go.sum}", RestoreKeys: []string{"gomod-"},
		Paths: []string{"/go/pkg/mod"}, Policy: policy}}}
}

var passedOutcome = fsm.Outcome{Status: fsm.Passed}

// run simulates a whole job, which writes each cache archive that its task lists.
func (w *archiveFixture) run(spec pipeline.Job, sum string, o fsm.Outcome) executor.Task {
	t := w.task(spec, map[string]string{"go.sum": sum})
	w.mustFetchInputs(&t)
	for _, c := range t.Caches {
		w.writeOutput(t, c.File, map[string]string{"x": sum})
	}
	w.mustCollect(t, o)
	return t
}

func TestCacheSaveAndRestore(t *testing.T) {
	w := newArchiveFixture(t)
	first := w.run(gomod(""), "one", passedOutcome)
	if len(first.Restore) > 0 || len(first.Caches) != 1 || !w.logContains(": not found") {
		t.Errorf("first run: restores %+v, caches %+v, log %q", first.Restore, first.Caches, w.wantText)
	}
	if len(w.index.entries) != 1 {
		t.Fatalf("cache index = %+v, want one entry", w.index.entries)
	}
	e := w.index.entries[0]
	if e.Scope != "pull/1" || e.Repo != "acme/api" || !slices.Equal(e.Blob.Holders, []fsm.NodeID{"here", "second"}) ||
		e.Blob.Size == 0 || !e.SavedAt.Equal(w.now) {
		t.Errorf("saved %+v", e)
	}
	if strings.Contains(e.Key, "$") || !strings.Contains(e.Key, "/gomod-") || len(e.Key) != len("12345678/gomod-")+32 {
		t.Errorf("key %s", e.Key)
	}
	w.now = w.now.Add(2 * time.Hour)
	same := w.run(gomod(""), "one", passedOutcome)
	if len(same.Restore) != 1 || len(same.Caches) > 0 || len(w.index.entries) != 1 || w.index.used != 1 {
		t.Errorf("same key: restores %+v, caches %+v, %d uses recorded", same.Restore, same.Caches, w.index.used)
	}
	r := same.Restore[0]
	if !r.Optional || !slices.Equal(r.Paths, []string{"/go/pkg/mod"}) || r.Archive != "cache-0.tar.zst" {
		t.Errorf("restores %+v", r)
	}
	if info, err := os.Stat(filepath.Join(same.Dir, "in", r.Archive)); err != nil || info.Mode().Perm()&0o222 != 0 ||
		info.Size() != e.Blob.Size {
		t.Errorf("staged archive is missing, writable or has the wrong size: %v", err)
	}
	other := w.run(gomod(""), "two", passedOutcome)
	if len(other.Restore) != 1 || !strings.Contains(other.Restore[0].Name, "(from gomod-") ||
		len(other.Caches) != 1 || len(w.index.entries) != 2 {
		t.Errorf("different key: restores %+v, caches %+v", other.Restore, other.Caches)
	}
	elsewhere := gomod("")
	elsewhere.Cache[0].Paths = []string{"vendor"}
	if moved := w.run(elsewhere, "one", passedOutcome); len(moved.Restore) > 0 || len(w.index.entries) != 3 {
		t.Errorf("different paths: restores %+v", moved.Restore)
	}
}

func TestCachePolicies(t *testing.T) {
	for _, c := range []struct {
		policy          pipeline.CachePolicy
		outcome         fsm.Status
		restores, saves int
	}{
		{"", fsm.Passed, 1, 1}, {pipeline.CachePull, fsm.Passed, 1, 0}, {pipeline.CachePush, fsm.Passed, 0, 1},
		{"", fsm.Failed, 1, 0}, {"", fsm.Errored, 1, 0}, {"", fsm.Canceled, 1, 0}, {pipeline.CachePush, fsm.Failed, 0, 0},
	} {
		w := newArchiveFixture(t)
		w.run(gomod(""), "one", passedOutcome)
		got := w.run(gomod(c.policy), "two", fsm.Outcome{Status: c.outcome})
		if len(got.Restore) != c.restores || len(w.index.entries)-1 != c.saves {
			t.Errorf("%q, %s: %d restored, %d saved", c.policy, c.outcome, len(got.Restore), len(w.index.entries)-1)
		}
	}
}

// A job with the push policy replaces the entry for its key, so other jobs restore the latest archive.
func TestCacheIsReplaced(t *testing.T) {
	w := newArchiveFixture(t)
	nightly := pipeline.Job{Cache: []pipeline.Cache{{Key: "deps", Paths: []string{"vendor"}, Policy: pipeline.CachePush}}}
	w.run(nightly, "one", passedOutcome)
	first := w.index.entries[0]
	w.run(nightly, "two", passedOutcome)
	if len(w.index.entries) != 1 || w.index.entries[0].Key != first.Key || w.index.entries[0].Blob.Digest == first.Blob.Digest {
		t.Errorf("entry %+v was not replaced; index = %+v", first, w.index.entries)
	}
}

func TestCacheErrorsDoNotFailTheJob(t *testing.T) {
	w := newArchiveFixture(t)
	w.run(gomod(""), "one", passedOutcome)
	w.index.err = errors.New("no leader")
	if got := w.run(gomod(""), "one", passedOutcome); len(got.Restore) > 0 || !w.logContains("no leader") {
		t.Errorf("index unavailable: log = %q", w.wantText)
	}
	w = newArchiveFixture(t)
	w.run(gomod(""), "one", passedOutcome)
	w.blobStore.err = errors.New("connection reset")
	if got := w.run(gomod(""), "one", fsm.Outcome{Status: fsm.Failed}); len(got.Restore) > 0 ||
		len(w.index.entries) != 1 || !w.logContains("connection reset") {
		t.Errorf("unreachable holder must keep the entry: index = %+v, log = %q", w.index.entries, w.wantText)
	}
	w.blobStore.err = fmt.Errorf("all holders: %w", ErrNoBlob)
	if w.run(gomod(""), "one", fsm.Outcome{Status: fsm.Failed}); len(w.index.entries) > 0 || !w.logContains("the archive is lost") {
		t.Errorf("lost blob: index = %+v, log = %q", w.index.entries, w.wantText)
	}
	w.blobStore.err, w.blobStore.alone = nil, true
	w.run(gomod(""), "one", passedOutcome)
	if len(w.index.entries) != 1 || len(w.index.entries[0].Blob.Holders) != 1 || !w.logContains("on this node only") {
		t.Errorf("without a second node: %+v", w.index.entries)
	}
	w.limits.Cache = 10
	if w.run(gomod(""), "large", passedOutcome); len(w.index.entries) != 1 || !w.logContains("the limit is 10") {
		t.Errorf("over the limit: %+v, %q", w.index.entries, w.wantText)
	}
	task := w.task(gomod(""), nil)
	task.Work.Scopes = nil
	if w.mustFetchInputs(&task); len(task.Caches) > 0 {
		t.Errorf("without a scope: %+v", task.Caches)
	}
}

// The cache key is computed before the job runs. Changes that the job makes to the checksummed files do not affect
// it, even after a restart.
func TestCacheKeySurvivesRestart(t *testing.T) {
	w := newArchiveFixture(t)
	task := w.task(gomod(""), map[string]string{"go.sum": "one"})
	w.mustFetchInputs(&task)
	w.write(filepath.Join(task.Workspace, "go.sum"), "changed by the job")
	w.writeOutput(task, "cache-0.tar.zst", map[string]string{"x": "y"})
	w.mustCollect(executor.Task{Dir: task.Dir, Workspace: task.Workspace, Work: task.Work}, passedOutcome)
	w.run(gomod(""), "one", passedOutcome)
	if len(w.index.entries) != 1 {
		t.Errorf("cache index = %+v, want one entry", w.index.entries)
	}
}

func TestChecksums(t *testing.T) {
	w := newArchiveFixture(t)
	task := w.task(pipeline.Job{}, map[string]string{"go.sum": "s", "a/package-lock.json": "1", "b/package-lock.json": "2", "d/f": ""})
	for name, target := range map[string]string{"in": "go.sum", "out": "/etc/passwd", "loop": "loop"} {
		if err := os.Symlink(target, filepath.Join(task.Workspace, name)); err != nil {
			t.Fatal(err)
		}
	}
	sum := func(text string) string {
		t.Helper()
		got, err := (&checksums{dir: task.Workspace, logf: w.logf}).replace(context.Background(), text)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	one, both := sum("${checksum:go.sum}"), sum("${checksum:**/package-lock.json}")
	if len(one) != 32 || len(both) != 32 || one == both || sum("x-${checksum:go.sum}-${checksum:./go.sum}y") != "x-"+one+"-"+one+"y" {
		t.Errorf("checksums are %s and %s", one, both)
	}
	for _, plain := range []string{"", "plain", "${checksum:open", "${other}"} {
		if got := sum(plain); got != plain {
			t.Errorf("%q became %q", plain, got)
		}
	}
	for _, none := range []string{"missing", "*.missing", "out", "loop", "../src/go.sum", "/etc/passwd", "d", "[", ""} {
		w.wantText = nil
		if got := sum("k-${checksum:" + none + "}"); got != "k-none" || len(w.wantText) != 1 {
			t.Errorf("%q became %q with log %q, want k-none and one line", none, got, w.wantText)
		}
	}
	if got := sum("${checksum:in}"); got == "none" {
		t.Error("no checksum for a symbolic link within the workspace")
	}
	w.write(filepath.Join(task.Workspace, "b/package-lock.json"), "3")
	if sum("${checksum:**/package-lock.json}") == both {
		t.Error("checksum did not change with the file's contents")
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := (&checksums{dir: task.Workspace, logf: w.logf}).replace(ctx, "${checksum:go.sum}"); !errors.Is(err, context.Canceled) {
		t.Errorf("want canceled, got %v", err)
	}
}

func TestArtifactsPassBetweenJobs(t *testing.T) {
	w := newArchiveFixture(t)
	w.hardLink = false
	build := w.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"dist"}, ExpireIn: time.Hour}}, nil)
	w.writeOutput(build, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
	o := w.mustCollect(build, passedOutcome)
	a := o.Artifacts
	if a == nil || a.Files != 1 || a.Bytes != 6 || !a.ExpireAt.Equal(w.now.Add(time.Hour)) || len(a.Archive.Holders) != 2 {
		t.Fatalf("outcome = %+v, artifacts = %+v", o, a)
	}
	test := w.task(pipeline.Job{}, nil)
	test.Work.Artifacts = map[string]fsm.Artifacts{"build": *a, "also": *a}
	w.mustFetchInputs(&test)
	if len(test.Restore) != 2 || test.Restore[0].Name != "artifacts of job also" ||
		test.Restore[1].Archive != "artifacts-1.tar.zst" || test.Restore[1].Optional {
		t.Errorf("restores = %+v", test.Restore)
	}
	f, err := os.Open(filepath.Join(test.Dir, "in", "artifacts-1.tar.zst"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	to := t.TempDir()
	if _, err := archive.Unpack(context.Background(), f, archive.UnpackOptions{Places: archive.Places{Root: to}}); err != nil {
		t.Error(err)
	}
	if data, err := os.ReadFile(filepath.Join(to, "dist/app")); err != nil || string(data) != "binary" {
		t.Errorf("unpacked file = %q, %v", data, err)
	}
	w.blobStore.err = ErrNoBlob
	err = w.fetchInputs(context.Background(), &test, w.logf)
	if o := erroredOutcome(err, fsm.CauseConfig); err == nil || o.Cause != fsm.CauseNodeLost ||
		!strings.Contains(o.Message, "cannot fetch the artifacts of job also: no node has a copy") {
		t.Errorf("lost artifacts: outcome = %+v", o)
	}
	w.now = w.now.Add(2 * time.Hour)
	err = w.fetchInputs(context.Background(), &test, w.logf)
	if o := erroredOutcome(err, fsm.CauseNodeLost); err == nil || o.Cause != fsm.CauseConfig ||
		!strings.Contains(o.Message, "the artifacts of job also expired at 2026-03-01 01:00:00 UTC") {
		t.Errorf("expired artifacts: outcome = %+v", o)
	}
}

func TestArtifactsWhen(t *testing.T) {
	for _, c := range []struct {
		on   pipeline.RunOn
		s    fsm.Status
		want bool
	}{
		{pipeline.OnSuccess, fsm.Passed, true}, {pipeline.OnSuccess, fsm.Failed, false},
		{pipeline.OnFailure, fsm.Passed, false}, {pipeline.OnFailure, fsm.Failed, true},
		{pipeline.Always, fsm.Passed, true}, {pipeline.Always, fsm.Failed, true},
		{pipeline.Always, fsm.Errored, false}, {pipeline.Always, fsm.Canceled, false},
	} {
		w := newArchiveFixture(t)
		task := w.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"x"}, When: c.on}}, nil)
		w.writeOutput(task, executor.ArtifactsFile, map[string]string{"x": "x"})
		if o := w.mustCollect(task, fsm.Outcome{Status: c.s}); (o.Artifacts != nil) != c.want || o.Status != c.s {
			t.Errorf("%q, %s: %+v", c.on, c.s, o)
		}
	}
}

// The job controls its output directory and may put anything there.
func TestUntrustedOutputDirectory(t *testing.T) {
	spec := pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"x"}, When: pipeline.Always, JUnit: []string{"*.xml"}}}
	for name, c := range map[string]struct {
		put  func(dir, file string) error // creates something at the archive's path
		want string
	}{
		"link":        {func(_, file string) error { return os.Symlink("/etc/passwd", file) }, "not a regular file"},
		"link inside": {func(dir, file string) error { return os.Symlink("../caches.json", file) }, "not a regular file"},
		"fifo":        {func(_, file string) error { return syscall.Mkfifo(file, 0o666) }, "not a regular file"},
		"folder":      {func(_, file string) error { return os.Mkdir(file, 0o777) }, "not a regular file"},
		"text":        {func(_, file string) error { return os.WriteFile(file, []byte("text"), 0o666) }, "corrupt archive"},
		"empty":       {func(_, file string) error { return os.WriteFile(file, nil, 0o666) }, "corrupt archive"},
		"too large":   {func(_, file string) error { return os.WriteFile(file, make([]byte, 3000), 0o666) }, "the limit is 2000"},
		"out is a link": {func(dir, _ string) error {
			return errors.Join(os.Remove(filepath.Join(dir, "out")), os.Symlink("/etc", filepath.Join(dir, "out")))
		}, "not a regular file"},
		"out is a file": {func(dir, _ string) error {
			return errors.Join(os.Remove(filepath.Join(dir, "out")), os.WriteFile(filepath.Join(dir, "out"), nil, 0o666))
		}, "not a regular file"},
	} {
		w := newArchiveFixture(t)
		w.limits = ArchiveLimits{Artifacts: 2000, Reports: 2000}
		task := w.task(spec, nil)
		if err := c.put(task.Dir, filepath.Join(task.Dir, "out", executor.ArtifactsFile)); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(name, "out") {
			if err := c.put(task.Dir, filepath.Join(task.Dir, "out", executor.JUnitFile)); err != nil {
				t.Fatal(err)
			}
		}
		o := w.mustCollect(task, passedOutcome)
		if o.Status != fsm.Errored || o.Artifacts != nil || !strings.Contains(o.Message, c.want) {
			t.Errorf("%s: %+v", name, o)
		}
		if o.Tests == nil || len(o.Tests.Broken) != 1 || !strings.Contains(o.Tests.Broken[0], c.want) {
			t.Errorf("%s: reports are %+v", name, o.Tests)
		}
		if o := w.mustCollect(task, fsm.Outcome{Status: fsm.Failed}); o.Status != fsm.Failed || !w.logContains(c.want) {
			t.Errorf("%s: failed job: outcome = %+v, log = %q", name, o, w.wantText)
		}
		if names, err := os.ReadDir(w.blobStore.dir); err != nil || len(names) > 0 {
			t.Errorf("%s: stored %v, %v", name, names, err)
		}
	}
}

// If a shutdown interrupts collection, the node collects everything again after its restart.
func TestCollectCanBeRetried(t *testing.T) {
	w := newArchiveFixture(t)
	task := w.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"x"}, When: pipeline.Always}}, nil)
	w.writeOutput(task, executor.ArtifactsFile, map[string]string{"x": "x"})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, s := range []fsm.Status{fsm.Passed, fsm.Failed} {
		if _, err := w.collect(ctx, task, fsm.Outcome{Status: s}, w.logf); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: want canceled, got %v", s, err)
		}
		if o := w.mustCollect(task, fsm.Outcome{Status: s}); o.Artifacts == nil || o.Status != s {
			t.Errorf("%s, again: %+v", s, o)
		}
	}
}

func TestJUnitSummary(t *testing.T) {
	w := newArchiveFixture(t)
	task := w.task(pipeline.Job{Artifacts: &pipeline.Artifacts{JUnit: []string{"r/*.xml"}}}, nil)
	if o := w.mustCollect(task, passedOutcome); o.Tests != nil || o.Status != fsm.Passed {
		t.Errorf("without reports: %+v", o)
	}
	w.writeOutput(task, executor.JUnitFile, map[string]string{
		"r/a.xml": `<testsuite name="s"><testcase name="one"/><testcase name="two"><failure>no</failure></testcase></testsuite>`,
		"r/b.xml": `<testsuites><testsuite><testcase name="three"><skipped/></testcase></testsuite></testsuites>`,
		"r/c.xml": `no report`,
	})
	for _, s := range []fsm.Status{fsm.Passed, fsm.Failed, fsm.Errored} {
		o := w.mustCollect(task, fsm.Outcome{Status: s})
		r := o.Tests
		if r == nil || r.Passed != 1 || r.Failed != 1 || r.Skipped != 1 || r.Failures[0].Text != "no" ||
			len(r.Broken) != 1 || o.Status != s {
			t.Errorf("%s: %+v", s, r)
		}
	}
}

// If the artifacts themselves are invalid, the job is not retried, because it would produce the same on another
// node. If the node is at fault, the job is retried.
func TestArtifactSaveFailureCause(t *testing.T) {
	spec := pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"dist"}}}
	for name, c := range map[string]struct {
		leave   func(w *archiveFixture, task executor.Task)
		cause   fsm.Cause
		wantErr string
	}{
		"too large": {func(w *archiveFixture, task executor.Task) {
			w.limits.Artifacts = 10
			w.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
		}, fsm.CauseConfig, "too large: "},
		"too large unpacked": {func(w *archiveFixture, task executor.Task) {
			w.limits.Artifacts = 1000
			w.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": strings.Repeat("0", 17_000)})
		}, fsm.CauseConfig, "too large: "},
		"not an archive": {func(w *archiveFixture, task executor.Task) {
			w.write(filepath.Join(task.Dir, "out", executor.ArtifactsFile), "arbitrary text")
		}, fsm.CauseConfig, "corrupt archive"},
		"not a file": {func(w *archiveFixture, task executor.Task) {
			w.write(filepath.Join(task.Dir, "out", executor.ArtifactsFile, "x"), "")
		}, fsm.CauseConfig, "not a regular file"},
		"blob store failure": {func(w *archiveFixture, task executor.Task) {
			w.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
			if err := os.RemoveAll(w.blobStore.dir); err != nil {
				t.Fatal(err)
			}
		}, fsm.CauseNodeLost, "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newArchiveFixture(t)
			task := w.task(spec, nil)
			c.leave(w, task)
			o := w.mustCollect(task, passedOutcome)
			if o.Status != fsm.Errored || o.Cause != c.cause || o.Artifacts != nil || !strings.Contains(o.Message, c.wantErr) {
				t.Errorf("outcome = %s (%s): %s", o.Status, o.Cause, o.Message)
			}
		})
	}
}

// The executor gets the size limits, so that each archive is limited while it is packed and not only when it is
// stored.
func TestArchiveLimitsReachTheExecutor(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Keep = ArchiveLimits{Cache: 7, Artifacts: 5} }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	if task := n.exec.awaitRun(t, a).task; task.CacheLimit != 7 || task.ArtifactsLimit != 5 {
		t.Errorf("limits = %d and %d, want 7 and 5", task.CacheLimit, task.ArtifactsLimit)
	}
	n.exec.exit(a, passed())
	n.awaitAllClosed()
	n.shutdown()
}
