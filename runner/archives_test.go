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
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// fakeBlobs stores blobs as files and pretends to replicate them to the node "second".
type fakeBlobs struct {
	dir       string
	copied    []string
	copyFails bool  // Copy fails
	err       error // returned by Path
}

func (fb *fakeBlobs) Put(_ context.Context, r io.Reader, limit int64) (string, int64, error) {
	data, err := io.ReadAll(r)
	if err != nil || int64(len(data)) > limit {
		return "", 0, fmt.Errorf("%d bytes: %w", len(data), errors.Join(err, errors.New("too large")))
	}
	sum := sha256.Sum256(data)
	digest := hex.EncodeToString(sum[:])

	path := filepath.Join(fb.dir, digest)
	os.Remove(path) // only root could overwrite an earlier copy
	return digest, int64(len(data)), os.WriteFile(path, data, 0o444)
}

func (fb *fakeBlobs) Path(_ context.Context, b fsm.Blob) (string, error) {
	path := filepath.Join(fb.dir, b.Digest)
	if fb.err != nil {
		return "", fb.err
	}
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("blob %.8s: %w", b.Digest, ErrNoBlob)
	}
	return path, nil
}

func (fb *fakeBlobs) Copy(_ context.Context, b fsm.Blob) (fsm.NodeID, error) {
	if fb.copyFails {
		return "", errors.New("there is no other node")
	}
	fb.copied = append(fb.copied, b.Digest)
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
	logLines  []string
}

func newArchiveFixture(t *testing.T) *archiveFixture {
	fx := &archiveFixture{t: t, blobStore: &fakeBlobs{dir: t.TempDir()}, index: &fakeCaches{},
		now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)}
	fx.archiveTransfer = &archiveTransfer{node: "here", blobs: fx.blobStore, caches: fx.index,
		log: slog.New(slog.DiscardHandler), now: func() time.Time { return fx.now }, hardLink: true,
		uploads: make(chan fsm.CacheEntry, maxQueuedUploads)}
	return fx
}

func (fx *archiveFixture) logf(format string, args ...any) {
	fx.logLines = append(fx.logLines, fmt.Sprintf(format, args...))
}

func (fx *archiveFixture) logContains(text string) bool {
	return slices.ContainsFunc(fx.logLines, func(line string) bool { return strings.Contains(line, text) })
}

// task returns a task whose workspace contains the given files.
func (fx *archiveFixture) task(spec pipeline.Job, files map[string]string) executor.Task {
	fx.t.Helper()
	dir := fx.t.TempDir()
	t := executor.Task{Dir: dir, Workspace: filepath.Join(dir, "src"), Work: link.Work{
		Spec: &spec, Commit: fsm.Commit{Repo: "acme/api"}, Scopes: []string{"pull/1", "repo"},
	}}
	for name, text := range files {
		fx.write(filepath.Join(t.Workspace, name), text)
	}
	for _, d := range []string{t.Workspace, filepath.Join(dir, "out")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			fx.t.Fatal(err)
		}
	}
	return t
}

func (fx *archiveFixture) write(path, text string) {
	fx.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		fx.t.Fatal(err)
	}
}

// writeOutput packs files into an archive in the attempt's output directory.
func (fx *archiveFixture) writeOutput(t executor.Task, name string, files map[string]string) {
	fx.t.Helper()
	dir := fx.t.TempDir()
	for path, text := range files {
		fx.write(filepath.Join(dir, path), text)
	}
	var buf bytes.Buffer
	if _, err := archive.Pack(context.Background(), &buf,
		archive.PackOptions{Root: dir, Paths: []string{"."}}); err != nil {
		fx.t.Fatal(err)
	}
	fx.write(filepath.Join(t.Dir, "out", name), buf.String())
}

func (fx *archiveFixture) mustFetchInputs(t *executor.Task) {
	fx.t.Helper()
	if err := fx.fetchInputs(context.Background(), t, fx.logf); err != nil {
		fx.t.Fatal(err)
	}
}

func (fx *archiveFixture) mustCollect(t executor.Task, o fsm.Outcome) fsm.Outcome {
	fx.t.Helper()
	o, err := fx.collect(context.Background(), t, o, fx.logf)
	if err != nil {
		fx.t.Error(err)
	}
	return o
}

func gomod(policy pipeline.CachePolicy) pipeline.Job {
	return pipeline.Job{Cache: []pipeline.Cache{{Key: "gomod-${checksum:go.sum}", RestoreKeys: []string{"gomod-"},
		Paths: []string{"/go/pkg/mod"}, Policy: policy}}}
}

var passedOutcome = fsm.Outcome{Status: fsm.Passed}

// run simulates a whole job, which writes each cache archive that its task lists.
func (fx *archiveFixture) run(spec pipeline.Job, sum string, o fsm.Outcome) executor.Task {
	t := fx.task(spec, map[string]string{"go.sum": sum})
	fx.mustFetchInputs(&t)
	for _, c := range t.Caches {
		fx.writeOutput(t, c.File, map[string]string{"x": sum})
	}
	fx.mustCollect(t, o)
	return t
}

func TestCacheSaveAndRestore(t *testing.T) {
	fx := newArchiveFixture(t)
	first := fx.run(gomod(""), "one", passedOutcome)
	if len(first.Restore) > 0 || len(first.Caches) != 1 || !fx.logContains(": not found") {
		t.Errorf("first run: restores %+v, caches %+v, log %q", first.Restore, first.Caches, fx.logLines)
	}
	if len(fx.index.entries) != 1 {
		t.Fatalf("cache index = %+v, want one entry", fx.index.entries)
	}
	e := fx.index.entries[0]
	if e.Scope != "pull/1" || e.Repo != "acme/api" || !slices.Equal(e.Blob.Holders, []fsm.NodeID{"here"}) ||
		e.Blob.Size == 0 || !e.SavedAt.Equal(fx.now) {
		t.Errorf("saved %+v", e)
	}
	if strings.Contains(e.Key, "$") || !strings.Contains(e.Key, "/gomod-") || len(e.Key) != len("12345678/gomod-")+32 {
		t.Errorf("key %s", e.Key)
	}
	fx.now = fx.now.Add(2 * time.Hour)
	same := fx.run(gomod(""), "one", passedOutcome)
	if len(same.Restore) != 1 || len(same.Caches) > 0 || len(fx.index.entries) != 1 || fx.index.used != 1 {
		t.Errorf("same key: restores %+v, caches %+v, %d uses recorded", same.Restore, same.Caches, fx.index.used)
	}
	r := same.Restore[0]
	if !r.Optional || !slices.Equal(r.Paths, []string{"/go/pkg/mod"}) || r.Archive != "cache-0.tar.zst" {
		t.Errorf("restores %+v", r)
	}
	if info, err := os.Stat(filepath.Join(same.Dir, "in", r.Archive)); err != nil || info.Mode().Perm()&0o222 != 0 ||
		info.Size() != e.Blob.Size {
		t.Errorf("staged archive is missing, writable or has the wrong size: %v", err)
	}
	other := fx.run(gomod(""), "two", passedOutcome)
	if len(other.Restore) != 1 || !strings.Contains(other.Restore[0].Name, "(from gomod-") ||
		len(other.Caches) != 1 || len(fx.index.entries) != 2 {
		t.Errorf("different key: restores %+v, caches %+v", other.Restore, other.Caches)
	}
	elsewhere := gomod("")
	elsewhere.Cache[0].Paths = []string{"vendor"}
	if moved := fx.run(elsewhere, "one", passedOutcome); len(moved.Restore) > 0 || len(fx.index.entries) != 3 {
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
		fx := newArchiveFixture(t)
		fx.run(gomod(""), "one", passedOutcome)
		got := fx.run(gomod(c.policy), "two", fsm.Outcome{Status: c.outcome})
		if len(got.Restore) != c.restores || len(fx.index.entries)-1 != c.saves {
			t.Errorf("%q, %s: %d restored, %d saved", c.policy, c.outcome, len(got.Restore), len(fx.index.entries)-1)
		}
	}
}

// A job with the push policy replaces the entry for its key, so other jobs restore the latest archive.
func TestCacheIsReplaced(t *testing.T) {
	fx := newArchiveFixture(t)
	nightly := pipeline.Job{Cache: []pipeline.Cache{{Key: "deps", Paths: []string{"vendor"}, Policy: pipeline.CachePush}}}
	fx.run(nightly, "one", passedOutcome)
	first := fx.index.entries[0]
	fx.run(nightly, "two", passedOutcome)
	if len(fx.index.entries) != 1 || fx.index.entries[0].Key != first.Key || fx.index.entries[0].Blob.Digest == first.Blob.Digest {
		t.Errorf("entry %+v was not replaced; index = %+v", first, fx.index.entries)
	}
}

func TestCacheErrorsDoNotFailTheJob(t *testing.T) {
	fx := newArchiveFixture(t)
	fx.run(gomod(""), "one", passedOutcome)
	fx.index.err = errors.New("no leader")
	if got := fx.run(gomod(""), "one", passedOutcome); len(got.Restore) > 0 || !fx.logContains("no leader") {
		t.Errorf("index unavailable: log = %q", fx.logLines)
	}
	fx = newArchiveFixture(t)
	fx.run(gomod(""), "one", passedOutcome)
	fx.blobStore.err = errors.New("connection reset")
	if got := fx.run(gomod(""), "one", fsm.Outcome{Status: fsm.Failed}); len(got.Restore) > 0 ||
		len(fx.index.entries) != 1 || !fx.logContains("connection reset") {
		t.Errorf("unreachable holder must keep the entry: index = %+v, log = %q", fx.index.entries, fx.logLines)
	}
	fx.blobStore.err = fmt.Errorf("all holders: %w", ErrNoBlob)
	if fx.run(gomod(""), "one", fsm.Outcome{Status: fsm.Failed}); len(fx.index.entries) > 0 || !fx.logContains("the archive is lost") {
		t.Errorf("lost blob: index = %+v, log = %q", fx.index.entries, fx.logLines)
	}
	fx.blobStore.err = nil
	fx.run(gomod(""), "one", passedOutcome)
	fx.limits.Cache = 10
	if fx.run(gomod(""), "large", passedOutcome); len(fx.index.entries) != 1 || !fx.logContains("the limit is 10") {
		t.Errorf("over the limit: %+v, %q", fx.index.entries, fx.logLines)
	}
	task := fx.task(gomod(""), nil)
	task.Work.Scopes = nil
	if fx.mustFetchInputs(&task); len(task.Caches) > 0 {
		t.Errorf("without a scope: %+v", task.Caches)
	}
}

// The cache key is computed before the job runs. Changes that the job makes to the checksummed files do not affect
// it, even after a restart.
func TestCacheKeySurvivesRestart(t *testing.T) {
	fx := newArchiveFixture(t)
	task := fx.task(gomod(""), map[string]string{"go.sum": "one"})
	fx.mustFetchInputs(&task)
	fx.write(filepath.Join(task.Workspace, "go.sum"), "changed by the job")
	fx.writeOutput(task, "cache-0.tar.zst", map[string]string{"x": "y"})
	fx.mustCollect(executor.Task{Dir: task.Dir, Workspace: task.Workspace, Work: task.Work}, passedOutcome)
	fx.run(gomod(""), "one", passedOutcome)
	if len(fx.index.entries) != 1 {
		t.Errorf("cache index = %+v, want one entry", fx.index.entries)
	}
}

func TestChecksums(t *testing.T) {
	fx := newArchiveFixture(t)
	task := fx.task(pipeline.Job{}, map[string]string{"go.sum": "s", "a/package-lock.json": "1", "b/package-lock.json": "2", "d/f": ""})
	for name, target := range map[string]string{"in": "go.sum", "out": "/etc/passwd", "loop": "loop"} {
		if err := os.Symlink(target, filepath.Join(task.Workspace, name)); err != nil {
			t.Fatal(err)
		}
	}
	sum := func(text string) string {
		t.Helper()
		got, err := (&checksums{dir: task.Workspace, logf: fx.logf}).replace(context.Background(), text)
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
		fx.logLines = nil
		if got := sum("k-${checksum:" + none + "}"); got != "k-none" || len(fx.logLines) != 1 {
			t.Errorf("%q became %q with log %q, want k-none and one line", none, got, fx.logLines)
		}
	}
	if got := sum("${checksum:in}"); got == "none" {
		t.Error("no checksum for a symbolic link within the workspace")
	}
	fx.write(filepath.Join(task.Workspace, "b/package-lock.json"), "3")
	if sum("${checksum:**/package-lock.json}") == both {
		t.Error("checksum did not change with the file's contents")
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := (&checksums{dir: task.Workspace, logf: fx.logf}).replace(ctx, "${checksum:go.sum}"); !errors.Is(err, context.Canceled) {
		t.Errorf("want canceled, got %v", err)
	}
}

func TestArtifactsPassBetweenJobs(t *testing.T) {
	fx := newArchiveFixture(t)
	fx.hardLink = false
	build := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"dist"}, ExpireIn: time.Hour}}, nil)
	fx.writeOutput(build, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
	o := fx.mustCollect(build, passedOutcome)
	a := o.Artifacts
	if a == nil || a.Files != 1 || a.Bytes != 6 || !a.ExpireAt.Equal(fx.now.Add(time.Hour)) || len(a.Archive.Holders) != 2 {
		t.Fatalf("outcome = %+v, artifacts = %+v", o, a)
	}
	test := fx.task(pipeline.Job{}, nil)
	test.Work.Artifacts = map[string]fsm.Artifacts{"build": *a, "also": *a}
	fx.mustFetchInputs(&test)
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
	if _, err := archive.Unpack(context.Background(), f, archive.UnpackOptions{Root: to}); err != nil {
		t.Error(err)
	}
	if data, err := os.ReadFile(filepath.Join(to, "dist/app")); err != nil || string(data) != "binary" {
		t.Errorf("unpacked file = %q, %v", data, err)
	}
	fx.blobStore.err = failedstart.ErrOutage
	err = fx.fetchInputs(context.Background(), &test, fx.logf)
	if o := erroredOutcome(err, fsm.CauseConfig); !o.FailedStart.Waits() {
		t.Errorf("the bucket is down: outcome = %+v", o)
	}
	fx.blobStore.err = ErrNoBlob
	err = fx.fetchInputs(context.Background(), &test, fx.logf)
	if o := erroredOutcome(err, fsm.CauseConfig); err == nil || o.Cause != fsm.CauseNodeLost ||
		!strings.Contains(o.Message, "cannot fetch the artifacts of job also: no node has a copy") {
		t.Errorf("lost artifacts: outcome = %+v", o)
	}
	fx.now = fx.now.Add(2 * time.Hour)
	err = fx.fetchInputs(context.Background(), &test, fx.logf)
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
		fx := newArchiveFixture(t)
		task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"x"}, When: c.on}}, nil)
		fx.writeOutput(task, executor.ArtifactsFile, map[string]string{"x": "x"})
		if o := fx.mustCollect(task, fsm.Outcome{Status: c.s}); (o.Artifacts != nil) != c.want || o.Status != c.s {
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
		fx := newArchiveFixture(t)
		fx.limits = ArchiveLimits{Artifacts: 2000, Reports: 2000}
		task := fx.task(spec, nil)
		if err := c.put(task.Dir, filepath.Join(task.Dir, "out", executor.ArtifactsFile)); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(name, "out") {
			if err := c.put(task.Dir, filepath.Join(task.Dir, "out", executor.JUnitFile)); err != nil {
				t.Fatal(err)
			}
		}
		o := fx.mustCollect(task, passedOutcome)
		if o.Status != fsm.Errored || o.Artifacts != nil || !strings.Contains(o.Message, c.want) {
			t.Errorf("%s: %+v", name, o)
		}
		if o.Tests == nil || len(o.Tests.Broken) != 1 || !strings.Contains(o.Tests.Broken[0], c.want) {
			t.Errorf("%s: reports are %+v", name, o.Tests)
		}
		if o := fx.mustCollect(task, fsm.Outcome{Status: fsm.Failed}); o.Status != fsm.Failed || !fx.logContains(c.want) {
			t.Errorf("%s: failed job: outcome = %+v, log = %q", name, o, fx.logLines)
		}
		if names, err := os.ReadDir(fx.blobStore.dir); err != nil || len(names) > 0 {
			t.Errorf("%s: stored %v, %v", name, names, err)
		}
	}
}

// If a shutdown interrupts collection, the node collects everything again after its restart.
func TestCollectCanBeRetried(t *testing.T) {
	fx := newArchiveFixture(t)
	task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{Paths: []string{"x"}, When: pipeline.Always}}, nil)
	fx.writeOutput(task, executor.ArtifactsFile, map[string]string{"x": "x"})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, s := range []fsm.Status{fsm.Passed, fsm.Failed} {
		if _, err := fx.collect(ctx, task, fsm.Outcome{Status: s}, fx.logf); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: want canceled, got %v", s, err)
		}
		if o := fx.mustCollect(task, fsm.Outcome{Status: s}); o.Artifacts == nil || o.Status != s {
			t.Errorf("%s, again: %+v", s, o)
		}
	}
}

func TestJUnitSummary(t *testing.T) {
	fx := newArchiveFixture(t)
	task := fx.task(pipeline.Job{Artifacts: &pipeline.Artifacts{JUnit: []string{"r/*.xml"}}}, nil)
	if o := fx.mustCollect(task, passedOutcome); o.Tests != nil || o.Status != fsm.Passed {
		t.Errorf("without reports: %+v", o)
	}
	fx.writeOutput(task, executor.JUnitFile, map[string]string{
		"r/a.xml": `<testsuite name="s"><testcase name="one"/><testcase name="two"><failure>no</failure></testcase></testsuite>`,
		"r/b.xml": `<testsuites><testsuite><testcase name="three"><skipped/></testcase></testsuite></testsuites>`,
		"r/c.xml": `no report`,
	})
	for _, s := range []fsm.Status{fsm.Passed, fsm.Failed, fsm.Errored} {
		o := fx.mustCollect(task, fsm.Outcome{Status: s})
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
		setup   func(fx *archiveFixture, task executor.Task)
		cause   fsm.Cause
		wantErr string
	}{
		"too large": {func(fx *archiveFixture, task executor.Task) {
			fx.limits.Artifacts = 10
			fx.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
		}, fsm.CauseConfig, "too large: "},
		"too large unpacked": {func(fx *archiveFixture, task executor.Task) {
			fx.limits.Artifacts = 1000
			fx.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": strings.Repeat("0", 17_000)})
		}, fsm.CauseConfig, "too large: "},
		"not an archive": {func(fx *archiveFixture, task executor.Task) {
			fx.write(filepath.Join(task.Dir, "out", executor.ArtifactsFile), "arbitrary text")
		}, fsm.CauseConfig, "corrupt archive"},
		"not a file": {func(fx *archiveFixture, task executor.Task) {
			fx.write(filepath.Join(task.Dir, "out", executor.ArtifactsFile, "x"), "")
		}, fsm.CauseConfig, "not a regular file"},
		"blob store failure": {func(fx *archiveFixture, task executor.Task) {
			fx.writeOutput(task, executor.ArtifactsFile, map[string]string{"dist/app": "binary"})
			if err := os.RemoveAll(fx.blobStore.dir); err != nil {
				t.Fatal(err)
			}
		}, fsm.CauseNodeLost, "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newArchiveFixture(t)
			task := fx.task(spec, nil)
			c.setup(fx, task)
			o := fx.mustCollect(task, passedOutcome)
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
