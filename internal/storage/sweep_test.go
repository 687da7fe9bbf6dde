package storage

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// diskFixture is a store of archives with the state of its leader. Its files are named by their contents.
type diskFixture struct {
	*Storage
	*apitest.World
	t       *testing.T
	dir     string
	names   map[string]string // by digest
	puts    time.Duration
	sweeper sweeper
}

func newDiskFixture(t *testing.T, budget int64) *diskFixture {
	f := &diskFixture{World: apitest.New(t, nil, "a"), t: t, dir: t.TempDir(), names: make(map[string]string)}
	f.Storage = &Storage{log: slog.New(slog.DiscardHandler), deps: Deps{OnArtifactsEvicted: func() {}}}
	f.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})

	store, err := blob.Open(blob.Config{
		Dir: f.dir, Budget: budget, Evicted: f.recordEviction,
		Rank: func(stored []fsm.Blob, budget int64) map[string]int {
			return f.order.ranks(f.Archives.Store, f.state(), stored, budget)
		},
	}, f.Storage.log)
	f.check(err)
	f.Archives.Store = store
	f.sweeper.store = store
	f.sweeper.order = &f.order

	f.Storage.History, err = history.Open(t.TempDir(), nil, f.Storage.log)
	f.check(err)
	return f
}

func (f *diskFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *diskFixture) state() *fsm.State { return f.Nodes["a"].State() }

// put stores a file of 4 KiB that is old enough to be deleted. A name that ends in "cache" gets the marker.
func (f *diskFixture) put(name string) fsm.Blob {
	text := name
	if strings.HasSuffix(name, "cache") {
		text = archive.CacheMarker + name
	}
	digest, size, err := f.Archives.Put(f.t.Context(), strings.NewReader(text+strings.Repeat(" ", 4096-len(text))), 4096)
	f.check(err)

	f.puts++
	f.check(os.Chtimes(filepath.Join(f.dir, digest), time.Time{}, time.Now().Add(f.puts*time.Second-time.Hour)))
	f.names[digest] = name
	return fsm.Blob{Digest: digest, Size: size}
}

// start places the first job of a new build.
func (f *diskFixture) start(otherJobs ...string) fsm.JobID {
	job := apitest.Job(f.Build(append([]string{"build"}, otherJobs...)...), 1)
	f.Assign(job, "a")
	return job
}

// pass ends a job with artifacts. They do not expire if expireIn is 0.
func (f *diskFixture) pass(job fsm.JobID, b fsm.Blob, expireIn time.Duration) {
	artifacts := &fsm.Artifacts{Files: 1, Archive: b}
	if expireIn != 0 {
		artifacts.ExpireAt = time.Now().Add(expireIn)
	}
	f.Finish(job, fsm.Outcome{Status: fsm.Passed, Artifacts: artifacts})
}

func (f *diskFixture) saveCache(scope string, b fsm.Blob) {
	f.Must(fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{Repo: "acme/api", Scope: scope, Key: "k", Blob: b}}})
}

// archiveAll moves the finished builds to a segment, and returns its digest.
func (f *diskFixture) archiveAll() string {
	var w history.Writer
	for _, b := range slices.Backward(slices.Collect(f.state().Builds(0))) {
		w.Add(f.state().Record(b))
	}

	file, command := w.Finish(0)
	digest, _, err := f.Storage.History.Files().Put(f.t.Context(), strings.NewReader(string(file)), history.MaxSegmentSize)
	f.check(err)
	f.Must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Archive: command}})
	return digest
}

// sweep runs some sweeps after the given time has passed.
func (f *diskFixture) sweep(count int, after time.Duration) {
	f.sweeper.ask = func(ctx context.Context, digests []string) (unneededFiles, error) {
		return f.unneeded(ctx, f.state(), digests, time.Now().Add(after))
	}

	for range count {
		_, err := f.sweeper.sweep(f.t.Context())
		f.check(err)
	}
}

// wantFiles checks the names of the stored files, oldest first.
func (f *diskFixture) wantFiles(want string) {
	f.t.Helper()
	files, err := f.Archives.List()
	f.check(err)

	var names []string
	for _, file := range files {
		names = append(names, f.names[file.Digest])
	}
	if got := strings.Join(names, " "); got != want {
		f.t.Errorf("the store has %q, want %q", got, want)
	}
}

func TestSweepKeepsReferencedFiles(t *testing.T) {
	f := newDiskFixture(t, 0)
	f.pass(f.start(), f.put("archived-expired"), time.Minute)
	f.pass(f.start(), f.put("permanent"), 0)
	f.pass(f.start(), f.put("shared"), 48*time.Hour)
	f.archiveAll()

	f.pass(f.start(), f.put("shared"), time.Minute)
	f.pass(f.start(), f.put("expired"), time.Minute)
	f.pass(f.start(), f.put("unexpired"), 48*time.Hour)
	f.pass(f.start("deploy:build"), f.put("unfinished"), time.Minute)
	f.FailAfterCheckpoint(f.put("checkpoint").Digest)
	f.saveCache("refs/heads/main", f.put("cache"))
	f.put("dropped-cache")

	f.sweep(2, time.Hour)
	f.wantFiles("permanent shared unexpired unfinished checkpoint cache")

	f.sweep(2, fsm.CheckpointRetention+time.Hour)
	f.wantFiles("permanent unfinished cache")
}

func TestSweepWaitsForUnreportedFiles(t *testing.T) {
	f := newDiskFixture(t, 0)
	f.pass(f.start(), f.put("same"), time.Minute)
	f.put("orphan")
	f.sweep(1, time.Hour)

	job := f.start()
	same := f.put("same")
	f.put("never-reported")
	f.sweep(3, time.Hour)
	f.wantFiles("same never-reported")

	f.pass(job, same, 0)
	f.sweep(1, time.Hour)
	f.wantFiles("same")
}

func TestSweepKeepsCheckpointThatOnlyTheStateHasExpired(t *testing.T) {
	f := newDiskFixture(t, 0)
	f.FailAfterCheckpoint(f.put("checkpoint").Digest)
	f.put("orphan")
	f.Now = func() time.Time { return time.Now().Add(fsm.CheckpointRetention + time.Minute) }
	f.Build()

	f.sweep(2, fsm.CheckpointRetention-2*time.Minute)
	f.wantFiles("checkpoint")
}

func TestSweepNeedsReliableState(t *testing.T) {
	for name, fault := range map[string]func(f *diskFixture, segment string){
		"unconfirmed restore": func(f *diskFixture, _ string) { f.Must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 9}}) },
		"unreadable segment":  func(f *diskFixture, segment string) { f.check(f.Storage.History.Files().Remove(segment)) },
		"lost segment":        (*diskFixture).markLost,
		"clock ahead": func(f *diskFixture, _ string) {
			f.Now = func() time.Time { return time.Now().AddDate(1, 0, 0) }
			f.Build()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDiskFixture(t, 0)
			f.pass(f.start(), f.put("archived"), 0)
			f.put("unknown")
			fault(f, f.archiveAll())

			f.sweep(3, time.Hour)
			f.wantFiles("archived unknown")
		})
	}
}

func (f *diskFixture) markLost(segment string) {
	f.Must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Mark: &fsm.MarkSegment{Digest: segment, Lost: true}}})
}

func TestForgettingLostBuildsResumesSweep(t *testing.T) {
	f := newDiskFixture(t, 0)
	f.pass(f.start(), f.put("kept"), 0)
	f.archiveAll()
	f.pass(f.start(), f.put("lost"), 0)
	segment := f.archiveAll()
	f.markLost(segment)

	segments := f.Storage.History
	if segments.VerifyLost(t.Context(), f.state().Manifest()) == nil {
		t.Error("a segment that a node has counts as lost")
	}
	f.check(segments.Files().Remove(segment))
	f.check(segments.VerifyLost(t.Context(), f.state().Manifest()))

	if f.World.Propose(fsm.Command{ForgetLostBuilds: &fsm.ForgetLostBuilds{}}).Err == nil {
		t.Error("more builds were deleted than the admin accepted")
	}
	f.Must(fsm.Command{ForgetLostBuilds: &fsm.ForgetLostBuilds{Accepted: 1}})

	f.sweep(2, 0)
	f.wantFiles("kept")
}

func TestCachesAreEvictedBeforeArtifacts(t *testing.T) {
	f := newDiskFixture(t, 4*4096)
	f.put("archived")
	f.pass(f.start(), f.put("recent"), time.Hour)
	f.saveCache("refs/heads/main", f.put("main-cache"))
	f.put("unknown-cache")
	f.put("third")
	f.put("fourth")
	f.put("new-cache")
	f.wantFiles("archived recent third fourth new-cache")
	if !f.ArtifactsEvictedAt().IsZero() {
		t.Error("the eviction of caches is reported")
	}

	f.put("fifth")
	f.wantFiles("recent third fourth fifth")
	if f.ArtifactsEvictedAt().IsZero() {
		t.Error("the eviction of artifacts is not reported")
	}
}

func TestOldArtifactsWithoutExpiryLeaveRoomForCaches(t *testing.T) {
	const later = reservedFor + time.Hour

	for _, archived := range []bool{false, true} {
		f := newDiskFixture(t, 5*4096)
		f.pass(f.start(), f.put("explicit"), 2*later)
		f.pass(f.start(), f.put("old"), 0)
		f.pass(f.start(), f.put("stored-again"), 0)
		referenced := f.put("referenced-again")
		f.pass(f.start(), referenced, 0)

		f.Now = func() time.Time { return time.Now().Add(later) }
		f.pass(f.start(), f.put("recent"), 0)
		if archived {
			f.archiveAll()
		}

		f.sweep(2, later)
		f.wantFiles("explicit old stored-again referenced-again recent")

		f.put("stored-again")
		f.pass(f.start(), referenced, 0)
		f.put("first-cache")
		f.wantFiles("explicit referenced-again recent stored-again first-cache")

		f.put("second-cache")
		f.wantFiles("explicit referenced-again recent stored-again second-cache")
	}
}

// addPush adds the build of a webhook.
func (f *diskFixture) addPush(c fsm.Commit) fsm.BuildID {
	c.Repo = "acme/api"
	c.CloneURL = "https://example.org/acme/api.git"
	c.SHA = fmt.Sprintf("%040x", f.Index)
	return f.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
}

func TestArtifactsOfForksDoNotDisplaceTrustedFiles(t *testing.T) {
	f := newDiskFixture(t, 4*4096)
	f.put("archived")
	for i := 1; i <= 4; i++ {
		ref := fmt.Sprintf("refs/pull/%d/head", i)
		build := f.addPush(fsm.Commit{Ref: ref, Event: fsm.EventPullRequest, PullRequest: i, Fork: true})
		if i == 1 {
			f.saveCache("refs/heads/main", f.put("main-cache"))
		}

		f.Plan(build, "build")
		f.Assign(apitest.Job(build, 1), "a")
		f.pass(apitest.Job(build, 1), f.put(fmt.Sprint("fork", i)), 0)
	}
	f.wantFiles("archived main-cache fork3 fork4")
}

func TestCachesOfDeletedBranches(t *testing.T) {
	f := newDiskFixture(t, 0)
	builds := make(map[string]fsm.BuildID)
	for _, branch := range []string{"main", "gone", "gone2", "running"} {
		builds[branch] = f.addPush(fsm.Commit{Ref: "refs/heads/" + branch, Event: fsm.EventPush})
		f.saveCache("refs/heads/"+branch, f.put("cache"))
		if branch != "running" {
			f.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: builds[branch]}})
		}
	}
	for _, prefix := range []string{"bundle/", "bundle/manual/7/", "pull/fork/", "pull/bot/dependabot/"} {
		f.saveCache(prefix+"refs/heads/gone", f.put("cache"))
	}
	f.saveCache("refs/heads/unlisted", f.put("cache"))

	wantDropped := func(after time.Duration, want ...string) {
		t.Helper()
		var scopes []string
		view := f.Storage.History.View(t.Context(), f.state())
		for _, c := range cachesOfDeletedBranches(f.state(), view, time.Now().Add(after)) {
			f.Must(c)
			scopes = append(scopes, c.DropCache.Scope)
		}
		if !slices.Equal(scopes, want) {
			t.Errorf("dropped %q, want %q", scopes, want)
		}
	}
	wantDropped(2 * unlistedCacheAge)

	for _, branch := range []string{"gone", "running"} {
		f.Must(fsm.Command{DropSchedules: &fsm.DropSchedules{Repo: "acme/api", Branch: branch, By: fsm.ByWebhook}})
	}
	wantDropped(0, "bundle/manual/7/refs/heads/gone", "pull/bot/dependabot/refs/heads/gone", "refs/heads/gone")

	f.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: builds["running"]}})
	f.archiveAll()
	wantDropped(0, "refs/heads/running")
}
