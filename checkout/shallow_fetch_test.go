package checkout

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// newShallowOrigin is like newClonedOrigin, but the mirrors have only the second commit. The first has the file "old".
func newShallowOrigin(t *testing.T, hash string) *clonedOrigin {
	root := t.TempDir()
	o := &clonedOrigin{origin: originAt(t, root, "api.git", hash), mirrors: open(t)}
	o.url = serve(t, root, o.record).URL + "/api.git"
	o.first = o.commit("refs/heads/main", files{"a": "1", "old": "old"}, o.chain("refs/heads/main", 5))
	o.second = o.commit("refs/heads/main", files{"a": "2"}, o.first)
	o.expectShallow("first build", o.at(o.second), "git git")
	return o
}

func (o *clonedOrigin) on(branch, sha string) fsm.Commit {
	c := o.at(sha)
	c.Ref = "refs/heads/" + branch
	return c
}

// takeRequests returns the requests since the last call, sorted.
func (o *clonedOrigin) takeRequests() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	requests := slices.Sorted(slices.Values(o.requests))
	o.requests = nil
	return strings.Join(requests, " ")
}

// expectShallow runs a new build's job with depth 1. It checks the requests and the workspace, which it returns.
func (o *clonedOrigin) expectShallow(event string, c fsm.Commit, requests string) string {
	t := o.t.(*testing.T)
	t.Helper()
	o.build++
	dir := runJob(t, o.mirrors, c, o.build, Scope{Depth: 1})
	if got := o.takeRequests(); got != requests {
		t.Errorf("%s: the requests are %q, want %q", event, got, requests)
	}
	wantGit(t, dir, c.SHA, "rev-list", "HEAD")
	gitIn(t, dir, nil, "rev-list", "--objects", "HEAD") // fails if an object is missing
	if mirrorOf(t, o.mirrors, c).cloned() {
		t.Fatalf("%s: the full history was fetched", event)
	}
	return dir
}

const (
	directOnly    = "discover fetch ls-refs"
	directThenGit = "discover fetch git ls-refs"
)

func TestShallowFetchIsDirect(t *testing.T) {
	t.Parallel()
	for _, hash := range []string{"sha1", "sha256"} {
		o := newShallowOrigin(t, hash)
		third := o.commit("refs/heads/main", files{"a": "3"}, o.second)
		o.expectShallow("push", o.at(third), directOnly)
		amended := o.commit("refs/heads/main", files{"a": "amended"}, o.second)
		o.expectShallow("forced push", o.at(amended), directOnly)
		topic := o.commit("refs/heads/topic", files{"b": "2"}, o.commit("refs/heads/topic", files{"b": "1"}, o.second))
		merge := o.commit("refs/heads/main", files{"a": "amended", "b": "2"}, amended, topic)
		o.expectShallow("merge", o.at(merge), directOnly)

		o.git("tag", "--annotate", "--message=m", "v1", merge)
		wantGit(t, o.expectShallow("new tag", o.at(merge), "discover git git ls-refs"), "v1", "describe")
		wantGit(t, o.expectShallow("known tag", o.at(merge), "discover ls-refs"), "v1", "describe")
		o.git("tag", "--force", "v1", third)
		wantGit(t, o.expectShallow("moved tag", o.at(merge), "discover git ls-refs"), "", "tag")
	}
}

func TestShallowFetchFallsBackToGit(t *testing.T) {
	t.Parallel()
	o := newShallowOrigin(t, "sha1")
	large := make([]byte, maxShallowPack)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	withLarge := o.commit("refs/heads/main", files{"large": string(large)}, o.second)
	head := o.commit("refs/heads/main", files{"a": "3"}, withLarge)
	o.expectShallow("much history", o.at(head), directThenGit)
	if n := storedCommits(t, o.mirrors, o.at(head)); n != 2 {
		t.Errorf("the store has %d commits, want 2", n)
	}

	// With bitmaps, the server omits the objects of all ancestors of the store's commits.
	head = o.commit("refs/heads/main", files{"a": "3", "old": "old"}, head)
	o.git("repack", "-a", "-d", "--write-bitmap-index")
	o.expectShallow("revert", o.at(head), directThenGit)

	sibling := o.commit("refs/heads/sibling", files{"a": "1", "b": "1"}, o.first)
	o.expectShallow("branch from a missing parent", o.on("sibling", sibling), directThenGit)
	unrelated := o.commit("refs/heads/pages", files{"c": "2"}, o.commit("refs/heads/pages", files{"c": "1"}))
	o.expectShallow("unrelated history", o.on("pages", unrelated), directThenGit)
	head = o.commit("refs/heads/main", files{"a": "4"}, head)
	o.expectShallow("push after those", o.at(head), directOnly)
	store := mirrorOf(t, o.mirrors, o.at(head)).shallow
	if left, _ := filepath.Glob(filepath.Join(store.objects(), "pack", "tmp_*")); len(left) > 0 {
		t.Errorf("left %q", left)
	}

	o.setFilter(forceProtocolV0)
	head = o.commit("refs/heads/main", files{"a": "5"}, head)
	o.expectShallow("version 0", o.at(head), "discover fetch git git")
	o.expectShallow("version 0, paused", o.at(o.commit("refs/heads/main", files{"a": "6"}, head)), "git git")
}

func TestShallowStoreAfterRewrites(t *testing.T) {
	t.Parallel()
	o := newShallowOrigin(t, "sha1")
	o.git("update-ref", "refs/heads/main", o.first)
	o.expectShallow("forced push to an older commit", o.at(o.first), directThenGit)
	rewritten := o.commit("refs/heads/main", files{"a": "rewritten"}, o.git("rev-parse", o.first+"~3"))
	o.git("repack", "-a", "-d")
	o.git("prune", "--expire=now")
	o.expectShallow("the server has pruned the store's commits", o.at(rewritten), directThenGit)

	pull := o.at(o.commit("refs/pull/1/head", files{"a": "rewritten", "b": "1"}, rewritten))
	pull.Ref, pull.Event, pull.Base = "refs/pull/1/head", fsm.EventPullRequest, "main"
	dir := o.expectShallow("pull request", pull, directOnly)
	gitIn(t, dir, nil, "fetch", "--quiet", "--unshallow", "origin", pull.Ref)
	wantGit(t, dir, "5", "rev-list", "--count", "HEAD")
	for _, depth := range []int{3, 1, 4, 2, 0} { // later jobs of the same build
		dir := runJob(t, o.mirrors, pull, o.build, Scope{Depth: depth})
		wantGit(t, dir, fmt.Sprint(cmp.Or(depth, 5)), "rev-list", "--count", "HEAD")
		gitIn(t, dir, nil, "rev-list", "--objects", "HEAD")
	}
}

// ensureTogether requests the commits for one new build while the shallow store is locked, so that they form a batch.
func (o *clonedOrigin) ensureTogether(commits ...fsm.Commit) []error {
	o.build++
	store, errs := mirrorOf(o.t, o.mirrors, commits[0]).shallow, make([]error, len(commits))
	store.writeLock <- struct{}{}
	var callers sync.WaitGroup
	for i, c := range commits {
		callers.Go(func() {
			errs[i] = o.mirrors.EnsureFor(WithScope(o.t.Context(), Scope{Depth: 1}), c, o.build)
		})
	}
	waitFor(o.t, "the requests", func() bool {
		store.waitMu.Lock()
		defer store.waitMu.Unlock()
		return len(store.waiting) == len(commits)
	})
	store.unlock()
	callers.Wait()
	return errs
}

func TestShallowFetchesAreBatched(t *testing.T) {
	t.Parallel()
	o := newShallowOrigin(t, "sha1")
	heads := slices.Repeat([]fsm.Commit{o.at(o.second)}, 4)
	push := func(n int, requests string) {
		t.Helper()
		for i, c := range heads {
			branch := fmt.Sprint("b", i)
			heads[i] = o.on(branch, o.commit("refs/heads/"+branch, files{branch: c.SHA}, c.SHA))
		}
		if err := errors.Join(o.ensureTogether(heads[:n]...)...); err != nil {
			t.Fatal(err)
		}
		for _, c := range heads {
			runJob(t, o.mirrors, c, o.build, Scope{Depth: 1})
		}
		if got := o.takeRequests(); got != requests {
			t.Errorf("%d waiting builds: the requests are %q, want %q", n, got, requests)
		}
	}
	push(4, directOnly)
	push(1, directOnly) // the other builds are still queued
	mirrorOf(t, o.mirrors, heads[0]).shallow.directFetchFailed = time.Now()
	push(4, "discover git ls-refs")

	present := o.at(o.commit("refs/heads/main", files{"a": "3"}, o.second))
	errs := o.ensureTogether(present, o.at(strings.Repeat("ab", 20)))
	if errs[0] != nil || !errors.Is(errs[1], ErrNotFound) {
		t.Errorf("a batch with an unknown commit: got %v, want nil and ErrNotFound", errs)
	}
}

func TestShallowListingNeedsCredentials(t *testing.T) {
	t.Parallel()
	o := newShallowOrigin(t, "sha1")
	o.setFilter(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(http.StatusUnauthorized) })
	ctx, next := WithScope(t.Context(), Scope{Depth: 1}), o.at(o.commit("refs/heads/main", files{"a": "3"}, o.second))
	if err := o.mirrors.EnsureFor(ctx, next, 2); !errors.Is(err, ErrAuth) {
		t.Errorf("EnsureFor: got %v, want ErrAuth", err)
	}
	if err := o.mirrors.Refresh(ctx, o.at(o.second), 2); !errors.Is(err, ErrAuth) {
		t.Errorf("Refresh: got %v, want ErrAuth", err)
	}
}
