package checkout

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

func TestEnsureFollowsTheServer(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	has := func(sha string) bool {
		ok, err := mirrorOf(t, s, o.commitAt(sha, "")).has(context.Background(), sha)
		if err != nil {
			t.Fatal(err)
		}
		return ok
	}
	first := o.commit("refs/heads/main", files{"a": "1"})
	if has(first) {
		t.Fatal("commit is in the mirror before the fetch")
	}
	ensure(t, s, o.commitAt(first, "refs/heads/main"))
	if !has(first) {
		t.Fatal("commit is missing after the fetch")
	}
	if got := s.Have(); len(got) != 1 || got[0] != "acme/api" {
		t.Errorf("Have() = %v", got)
	}

	// After a force push the old commit stays, because workspaces may use it.
	forced := o.commit("refs/heads/main", files{"a": "2"})
	ensure(t, s, o.commitAt(forced, "refs/heads/main"))
	if !has(first) {
		t.Error("a force push removed the old commit from the mirror")
	}

	// A branch name becomes a directory of branches, and then a branch again.
	o.git("update-ref", "-d", "refs/heads/main")
	below := o.commit("refs/heads/main/one", files{"a": "3"})
	ensure(t, s, o.commitAt(below, "refs/heads/main/one"))
	o.git("update-ref", "-d", "refs/heads/main/one")
	above := o.commit("refs/heads/main", files{"a": "4"})
	ensure(t, s, o.commitAt(above, "refs/heads/main"))

	// The branch is deleted before its build starts. This server allows fetching any commit by SHA.
	gone := o.commit("refs/heads/topic", files{"a": "5"})
	o.git("update-ref", "-d", "refs/heads/topic")
	ensure(t, s, o.commitAt(gone, "refs/heads/topic"))

	// A pull request's ref is not a branch, so its commit is fetched by SHA.
	pull := o.commit("refs/pull/7/head", files{"a": "6"})
	ensure(t, s, o.commitAt(pull, "refs/pull/7/head"))
	m := mirrorOf(t, s, o.commitAt(pull, ""))
	if got := gitIn(t, m.dir, nil, "--git-dir="+m.dir, "rev-parse", "refs/narwhal/"+pull); got != pull {
		t.Errorf("ref for the pull request's commit = %q, want %s", got, pull)
	}

	// An annotated tag's commit.
	o.git("tag", "-a", "-m", "release", "v1", above)
	ensure(t, s, o.commitAt(above, "refs/tags/v1"))

	missing := strings.Repeat("ab", 20)
	if err := s.Ensure(context.Background(), o.commitAt(missing, "refs/heads/main")); !errors.Is(err, ErrNotFound) {
		t.Errorf("unknown commit: want ErrNotFound, got %v", err)
	}
	tree := gitIn(t, o.dir, nil, "rev-parse", above+"^{tree}")
	if err := s.Ensure(context.Background(), o.commitAt(tree, "refs/heads/main")); !errors.Is(err, ErrInvalid) {
		t.Errorf("tree instead of a commit: want ErrInvalid, got %v", err)
	}
	nowhere := o.commitAt(first, "refs/heads/main")
	nowhere.CloneURL += "/nowhere"
	if err := s.Ensure(context.Background(), nowhere); !errors.Is(err, ErrNotFound) {
		t.Errorf("unknown repository: want ErrNotFound, got %v", err)
	}
}

// A tag is created, and later moved, after its commit has been fetched.
func TestTagCreatedAfterFetch(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	described := func(sha string) string {
		t.Helper()
		dir := newWorkspace(t, s, o.commitAt(sha, "refs/tags/v1"), defaultClone)
		return gitIn(t, dir, nil, "describe", "--tags", "--always")
	}
	first := o.commit("refs/heads/main", files{"a": "1"})
	ensure(t, s, o.commitAt(first, "refs/heads/main"))
	o.git("tag", "-a", "-m", "release", "v1", first)
	if got := described(first); got != "v1" {
		t.Errorf("the commit of v1 is described as %s", got)
	}
	next := o.commit("refs/heads/main", files{"a": "2"}, first)
	ensure(t, s, o.commitAt(next, "refs/heads/main"))
	o.git("tag", "--force", "v1", next)
	if got := described(next); got != "v1" {
		t.Errorf("the commit that v1 was moved to is described as %s", got)
	}
	o.git("tag", "-d", "v1")
	if got := described(first); got != first[:7] {
		t.Errorf("without its tag the commit is described as %s", got)
	}
}

// forceProtocolV0 is a server filter that forces Git protocol v0, in which the server sends only commits that a ref
// points to.
func forceProtocolV0(w http.ResponseWriter, r *http.Request, next http.Handler) {
	r.Header.Del("Git-Protocol")
	next.ServeHTTP(w, r)
}

func TestServerThatRefusesSHAs(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	server := serve(t, root, forceProtocolV0)
	at := func(sha, ref string) fsm.Commit {
		c := o.commitAt(sha, ref)
		c.CloneURL = server.URL + "/api.git"
		return c
	}
	old := o.commit("refs/heads/main", files{"a": "1"})
	o.commit("refs/heads/main", files{"a": "2"}) // old is now unreachable
	ancestor := o.commit("refs/pull/1/head", files{"a": "3"})
	o.commit("refs/pull/1/head", files{"a": "4"}, ancestor) // ancestor is no longer the tip
	s := open(t)
	if err := s.Ensure(context.Background(), at(old, "refs/heads/main")); !errors.Is(err, ErrNotFound) {
		t.Errorf("want ErrNotFound, got %v", err)
	}
	ensure(t, s, at(ancestor, "refs/pull/1/head"))
	if err := s.Ensure(context.Background(), at(old, "refs/pull/1/head")); !errors.Is(err, ErrNotFound) {
		t.Errorf("ref that does not contain the commit: want ErrNotFound, got %v", err)
	}
}

// ensureInOneBatch requests all commits concurrently, so that they form one batch, and returns each caller's error.
func ensureInOneBatch(t *testing.T, s *Mirrors, commits ...fsm.Commit) []error {
	t.Helper()
	m := mirrorOf(t, s, commits[0])
	m.writeLock <- struct{}{}
	errs := make([]error, len(commits))
	var wg sync.WaitGroup
	for i, c := range commits {
		wg.Go(func() { errs[i] = s.Ensure(context.Background(), c) })
	}
	waitFor(t, "all callers to be queued", func() bool { return m.waiters() == len(commits) })
	<-m.writeLock
	wg.Wait()
	return errs
}

func (m *mirror) waiters() int {
	m.waitMu.Lock()
	defer m.waitMu.Unlock()
	return len(m.waiting)
}

func TestConcurrentCallersShareAFetch(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	var fetches atomic.Int64
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/info/refs") {
			fetches.Add(1)
		}
		next.ServeHTTP(w, r)
	})
	last := o.chain("refs/heads/main", 10)
	var commits []fsm.Commit
	for sha := range strings.FieldsSeq(o.git("rev-list", last)) {
		c := o.commitAt(sha, "refs/heads/main")
		c.CloneURL = server.URL + "/api.git"
		commits = append(commits, c, c)
	}
	s := open(t)
	for i, err := range ensureInOneBatch(t, s, commits...) {
		if err != nil {
			t.Errorf("commit %d: %v", i, err)
		}
	}
	if n := fetches.Load(); n != 1 {
		t.Errorf("%d callers made %d fetches, want 1", len(commits), n)
	}
	for _, c := range commits {
		ensure(t, s, c)
	}
	if n := fetches.Load(); n != 1 {
		t.Errorf("commits that were already present were fetched again")
	}
}

// A missing or malicious commit does not fail the other requests in its batch.
func TestBadCommitFailsOnlyItsCaller(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	blob := writeRawObject(t, o.dir, "blob", "x")
	evil := writeRawCommit(t, o.dir, treeEntry("100644", ".git", blob))
	o.git("update-ref", "refs/heads/evil", evil)
	good := o.commit("refs/heads/main", files{"a": "1"})
	pull := o.commit("refs/pull/1/head", files{"a": "2"})
	s := open(t)
	errs := ensureInOneBatch(t, s, o.commitAt(evil, "refs/heads/evil"), o.commitAt(good, "refs/heads/main"),
		o.commitAt(strings.Repeat("ab", 20), "refs/heads/main"), o.commitAt(pull, "refs/pull/1/head"))
	for i, want := range []error{ErrCorrupt, nil, ErrNotFound, nil} {
		if !errors.Is(errs[i], want) {
			t.Errorf("caller %d: want %v, got %v", i, want, errs[i])
		}
	}
}

// gate is a server filter that blocks the first request until the client disconnects.
type gate struct {
	arrived, disconnected chan struct{}
	first                 atomic.Bool
}

func newGate() *gate { return &gate{arrived: make(chan struct{}), disconnected: make(chan struct{})} }

func (g *gate) filter(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if !g.first.CompareAndSwap(false, true) {
		next.ServeHTTP(w, r)
		return
	}
	close(g.arrived)
	<-r.Context().Done()
	close(g.disconnected)
}

func TestCanceledFetchIsTakenOver(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	g := newGate()
	server := serve(t, root, g.filter)
	sha := o.commit("refs/heads/main", files{"a": "1"})
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = server.URL + "/api.git"
	s := open(t)
	m := mirrorOf(t, s, c)

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var wg sync.WaitGroup
	var first, second, third error
	wg.Go(func() { first = s.Ensure(ctx, c) })
	<-g.arrived
	wg.Go(func() { second = s.Ensure(context.Background(), c) })
	waitCtx, cancelWait := context.WithCancel(context.Background())
	defer cancelWait()
	wg.Go(func() { third = s.Ensure(waitCtx, c) })
	waitFor(t, "two queued callers", func() bool { return m.waiters() == 2 })
	cancelWait() // canceled while queued
	waitFor(t, "one queued caller", func() bool { return m.waiters() == 1 })
	cancel() // canceled during the fetch
	<-g.disconnected
	wg.Wait()
	if !errors.Is(first, context.Canceled) || second != nil || !errors.Is(third, context.Canceled) {
		t.Errorf("got %v, %v, %v; want canceled, nil, canceled", first, second, third)
	}
	if n := m.waiters(); n != 0 {
		t.Errorf("%d callers are still queued", n)
	}
}

// A fetch that times out is killed with all its child processes. The connection is held by a child, not by git
// itself.
func TestTimeoutKillsTheGroup(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	g := newGate()
	server := serve(t, root, g.filter)
	sha := o.commit("refs/heads/main", files{"a": "1"})
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = server.URL + "/api.git"
	s := open(t, func(c *Config) { c.Timeout = 10 * time.Second })
	if err := s.Ensure(context.Background(), c); !errors.Is(err, ErrTransport) {
		t.Errorf("want ErrTransport, got %v", err)
	}
	select {
	case <-g.disconnected:
	case <-time.After(2 * time.Minute):
		t.Error("a child process of git is still connected")
	}
	s2 := open(t)
	ensure(t, s2, c) // the gate blocks only the first request
}

func TestUnavailableServer(t *testing.T) {
	t.Parallel()
	server := serve(t, t.TempDir(), nil)
	c := fsm.Commit{Repo: "a/b", CloneURL: server.URL + "/a/b.git", SHA: strings.Repeat("ab", 20), Ref: "refs/heads/main"}
	s := open(t)
	if err := s.Ensure(context.Background(), c); !errors.Is(err, ErrNotFound) {
		t.Errorf("want ErrNotFound, got %v", err)
	}
	server.Close()
	if err := s.Ensure(context.Background(), c); !errors.Is(err, ErrTransport) {
		t.Errorf("want ErrTransport, got %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Ensure(ctx, c); !errors.Is(err, context.Canceled) {
		t.Errorf("want canceled, got %v", err)
	}
}

// Repacking drops no objects, not even unreachable ones.
func TestRepackKeepsAllObjects(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	first := o.commit("refs/heads/main", files{"a": "1"})
	c := o.commitAt(first, "refs/heads/main")
	ensure(t, s, c)
	m := mirrorOf(t, s, c)
	var stream strings.Builder
	for i := range maxPacks { // a checkpoint ends a pack
		fmt.Fprintf(&stream, "blob\nmark :1\ndata %d\n%s\nget-mark :1\ncheckpoint\n", i+1, strings.Repeat("x", i+1))
	}
	packer := originAt(t, t.TempDir(), "packer.git", "sha1")
	shas := strings.Fields(gitIn(t, packer.dir, strings.NewReader(stream.String()), "-c", "fastimport.unpackLimit=0",
		"fast-import", "--quiet"))
	if err := os.CopyFS(filepath.Join(m.dir, "objects/pack"), os.DirFS(filepath.Join(packer.dir, "objects/pack"))); err != nil {
		t.Fatal(err)
	}
	before, err := filepath.Glob(filepath.Join(m.dir, "objects/pack/*.pack"))
	if err != nil || len(before) < maxPacks || len(shas) != maxPacks {
		t.Fatalf("%d packs of %d objects (%v)", len(before), len(shas), err)
	}
	second := o.commit("refs/heads/main", files{"a": "2"})
	ensure(t, s, o.commitAt(second, "refs/heads/main"))
	packs, err := filepath.Glob(filepath.Join(m.dir, "objects/pack/*.pack"))
	if err != nil || len(packs) > 5 {
		t.Errorf("%d packs are left (%v)", len(packs), err)
	}
	for _, sha := range append(shas, first, second) {
		if kind, _, err := m.contents(context.Background(), sha); err != nil {
			t.Errorf("%s %s is lost: %v", kind, shortSHA(sha), err)
		}
	}
}
