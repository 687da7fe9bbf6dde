package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// httpOrigin is an origin behind a smart HTTP server that counts the packs that it sends.
type httpOrigin struct {
	*origin
	url          string
	packs, bytes atomic.Int64
	denied       atomic.Bool // respond with 401
	v0           atomic.Bool // see forceProtocolV0
}

func newHTTPOrigin(t *testing.T) *httpOrigin {
	root := t.TempDir()
	o := &httpOrigin{origin: originAt(t, root, "api.git", "sha1")}
	o.url = serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if o.denied.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if o.v0.Load() {
			forceProtocolV0(w, r, next)
			return
		}
		response := httptest.NewRecorder()
		next.ServeHTTP(response, r)
		if body := response.Body.Bytes(); bytes.Contains(body, []byte("packfile\n")) {
			o.packs.Add(1)
			o.bytes.Add(int64(len(body)))
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = w.Write(response.Body.Bytes())
	}).URL + "/api.git"
	return o
}

func (o *httpOrigin) at(sha, ref string) fsm.Commit {
	c := o.commitAt(sha, ref)
	c.CloneURL = o.url
	return c
}

// incompressible returns a file's contents, which take about 64 KiB in a pack.
func incompressible() string {
	data := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return string(data)
}

// runJob fetches and checks out a commit as the runner does, and returns the workspace.
func runJob(t *testing.T, s *Mirrors, c fsm.Commit, build fsm.BuildID, scope Scope) string {
	t.Helper()
	ctx, dir := WithScope(t.Context(), scope), t.TempDir()
	err := s.EnsureFor(ctx, c, build)
	if err == nil {
		err = errors.Join(s.Refresh(ctx, c, build), s.Checkout(ctx, c, pipeline.Clone{Depth: scope.Depth}, dir))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// startPlan fetches a commit as a plan job does, and returns that job's context.
func startPlan(t *testing.T, s *Mirrors, c fsm.Commit, build fsm.BuildID) context.Context {
	t.Helper()
	ctx := WithScope(t.Context(), Scope{Depth: 1})
	if err := s.EnsureFor(ctx, c, build); err != nil {
		t.Fatal(err)
	}
	return ctx
}

// storedCommits counts the commits in the shallow store. It fails the test if the mirror has been cloned.
func storedCommits(t *testing.T, s *Mirrors, c fsm.Commit) int {
	t.Helper()
	m := mirrorOf(t, s, c)
	if m.cloned() {
		t.Fatal("the full history was fetched")
	}
	return strings.Count(gitIn(t, m.shallow.dir, nil, "cat-file", "--batch-all-objects", "--batch-check"), " commit ")
}

func wantGit(t *testing.T, dir, want string, args ...string) {
	t.Helper()
	if got := gitIn(t, dir, nil, args...); got != want {
		t.Errorf("git %s: got %q, want %q", strings.Join(args, " "), got, want)
	}
}

func TestColdNodeFetchesOnlyTheDepth(t *testing.T) {
	t.Parallel()
	o, s := newHTTPOrigin(t), open(t)
	first := o.commit("refs/heads/main", files{"large": incompressible()}, o.chain("refs/heads/main", 20))
	o.git("tag", "-a", "-m", "release", "v3", first)
	o.git("tag", "v2", first+"~2")
	o.git("tag", "-a", "-m", "release", "v1", first+"~3")
	c := o.at(first, "refs/heads/main")

	one := runJob(t, s, c, 1, Scope{Depth: 1})
	wantGit(t, one, "v3", "describe")
	wantGit(t, one, "v3", "tag")
	if n := storedCommits(t, s, c); n != 1 {
		t.Errorf("depth 1 fetched %d commits", n)
	}
	o.bytes.Store(0)
	three := runJob(t, s, c, 1, Scope{Depth: 3})
	wantGit(t, three, "3", "rev-list", "--count", "HEAD")
	wantGit(t, three, "v2\nv3", "tag")

	o.git("tag", "-d", "v3")
	c = o.at(o.commit("refs/heads/main", files{"large": incompressible(), "new": "1"}, first), "refs/heads/main")
	next := runJob(t, s, c, 2, Scope{Depth: 3})
	wantGit(t, next, "", "tag")
	wantGit(t, next, c.SHA, "rev-parse", "origin/main")
	if n, sent := storedCommits(t, s, c), o.bytes.Load(); n != 4 || sent > 8<<10 {
		t.Errorf("the store has %d commits, want 4; the later fetches took %d bytes", n, sent)
	}
	gitIn(t, next, nil, "fetch", "--quiet", "--unshallow") // a job can get the rest itself
	wantGit(t, next, "22", "rev-list", "--count", "HEAD")

	full := runJob(t, s, c, 2, Scope{})
	wantGit(t, full, "22", "rev-list", "--count", "HEAD")
	wantGit(t, full, "v1\nv2", "tag")
	wantGit(t, three, "", "fsck", "--no-dangling", "--connectivity-only")
	if alternate := read(t, filepath.Join(three, ".git/objects/info/alternates")); !strings.HasPrefix(alternate, s.ObjectsDir(c)+"/") {
		t.Errorf("a container cannot read %s", alternate)
	}
}

// The mirror's write lock is held throughout, as during a job's clone.
func TestPlanDoesNotWaitForHistory(t *testing.T) {
	t.Parallel()
	o, s := newHTTPOrigin(t), open(t)
	before := o.commit("refs/heads/main", files{"a": "1", "dir/b": "1"}, o.chain("refs/heads/main", 50))
	between := o.commit("refs/heads/main", files{"a": "2", "dir/b": "1"}, before)
	c := o.at(o.commit("refs/heads/main", files{"a": "2", "dir/b": "2"}, between), "refs/heads/main")
	m := mirrorOf(t, s, c)
	m.writeLock <- struct{}{}
	defer m.unlock()

	ctx := startPlan(t, s, c, 1)
	if data, err := s.ReadFile(ctx, c, "dir/b"); string(data) != "2" || err != nil {
		t.Errorf("ReadFile: %q, %v", data, err)
	}
	var listed []string
	if err := s.ListFiles(ctx, c, func(path, _, _ string) { listed = append(listed, path) }); len(listed) != 2 || err != nil {
		t.Errorf("ListFiles: %q, %v", listed, err)
	}
	if message, _, err := s.Describe(ctx, c); message != "m" || err != nil {
		t.Errorf("Describe: %q, %v", message, err)
	}
	if head, verified, err := s.VerifyRef(ctx, c, 1); head != c.SHA || !verified || err != nil {
		t.Errorf("VerifyRef: %s, %v, %v", head, verified, err)
	}
	for from, want := range map[string]string{before: "a dir/b", strings.Repeat("ab", 20): ""} {
		c.Before = from
		if paths, known, err := s.Changed(ctx, c); strings.Join(paths, " ") != want || known != (want != "") || err != nil {
			t.Errorf("Changed since %s: %q, %v, %v", from, paths, known, err)
		}
	}
	if n := storedCommits(t, s, c); n != 2 {
		t.Errorf("the plan fetched %d commits, want 2", n)
	}
}

func TestPlanDeepensToTheMergeBase(t *testing.T) {
	t.Parallel()
	o, s, full := newHTTPOrigin(t), open(t), open(t)
	fork := o.commit("refs/heads/main", files{"a": "1"}, o.chain("refs/heads/main", 300))
	side := o.commit("refs/heads/side", files{"a": "1", "side": "1"}, fork)
	main := fork
	for i := range 6 { // beyond the first of comparisonDepths
		main = o.commit("refs/heads/main", files{"a": fmt.Sprint("main ", i)}, main)
	}
	behind := main
	main = o.commit("refs/heads/main", files{"a": "main", "side": "1"}, main, side)
	pull := o.at(o.commit("refs/pull/1/head", files{"a": "1", "pull": "1"}, fork), "refs/pull/1/head")
	pull.Event, pull.Base = fsm.EventPullRequest, "main"

	ctx := startPlan(t, s, pull, 1)
	if paths, known, err := s.Changed(ctx, pull); !slices.Equal(paths, []string{"pull"}) || !known || err != nil {
		t.Errorf("Changed: %q, %v, %v", paths, known, err)
	}
	for sha, want := range map[string][2]bool{behind: {true, true}, side: {true, false}, pull.SHA: {false, false}} {
		c := o.at(sha, "refs/heads/main")
		ancestor, err := s.IsAncestor(startPlan(t, s, c, 1), c, main)
		_, verified, verifyErr := s.VerifyRef(ctx, c, 1)
		if got := [2]bool{ancestor, verified}; got != want || err != nil || verifyErr != nil {
			t.Errorf("%s: ancestor and verified are %v, want %v: %v, %v", sha, got, want, err, verifyErr)
		}
	}
	merge, err := s.Merge(ctx, pull, 1)
	if err != nil || merge.Base != main {
		t.Fatalf("Merge: %+v, %v", merge, err)
	}
	if n := storedCommits(t, s, pull); n > 50 {
		t.Errorf("the plan fetched %d commits", n)
	}

	// Other nodes get the same merge commit, with and without the full history.
	for node, depth := range map[*Mirrors]int{full: 0, open(t): 2} {
		ctx, dir := WithScope(t.Context(), Scope{Depth: depth}), t.TempDir()
		err := errors.Join(node.EnsureFor(ctx, pull, 1), node.EnsureMerge(ctx, pull, merge),
			node.Checkout(ctx, withSHA(pull, merge.SHA), pipeline.Clone{Depth: depth}, dir))
		if err != nil || mirrorOf(t, node, pull).cloned() != (depth == 0) {
			t.Fatalf("depth %d: %v", depth, err)
		}
		wantGit(t, dir, main+"\n"+pull.SHA, "rev-parse", "HEAD^1", "HEAD^2")
	}
}

func TestPlanClonesIfShallowHistoryCannotDecide(t *testing.T) {
	t.Parallel()
	o := newHTTPOrigin(t)
	root := o.commit("refs/heads/main", files{"a": "1"})
	left, right := o.commit("refs/heads/l", files{"l": "1"}, root), o.commit("refs/heads/r", files{"r": "1"}, root)
	head := o.commit("refs/heads/main", files{"l": "1", "r": "1"}, left, right)
	crissCross := o.at(o.commit("refs/heads/other", files{"l": "1", "r": "1"}, right, left), "refs/heads/main")
	s := open(t)
	if ok, err := s.IsAncestor(startPlan(t, s, crissCross, 1), crissCross, head); ok || err != nil {
		t.Errorf("two merge bases: %v, %v", ok, err)
	}

	// A pull request is verified only if a branch contains it.
	fork := o.commit("refs/pull/3/head", files{"fork": "1"}, root)
	for i, test := range []struct {
		sha              string
		verified, cloned bool
	}{{left, true, false}, {root, true, true}, {fork, false, true}} {
		s, c := open(t), o.at(test.sha, fmt.Sprintf("refs/pull/%d/head", i+1))
		o.git("update-ref", c.Ref, c.SHA)
		_, verified, err := s.VerifyRef(startPlan(t, s, c, 1), c, 1)
		if cloned := mirrorOf(t, s, c).cloned(); verified != test.verified || cloned != test.cloned || err != nil {
			t.Errorf("%s: verified %v, cloned %v, %v", c.Ref, verified, cloned, err)
		}
	}
}

// A merge base that a part of a history proves must be the only one in the whole history.
func TestMergeBaseOfPartialGraph(t *testing.T) {
	t.Parallel()
	random, proven := rand.New(rand.NewPCG(1, 2)), 0
	for range 5000 {
		whole, part := commitGraph{"0": nil}, commitGraph{}
		for i := 1; i < 14; i++ {
			for range 1 + random.IntN(2) {
				whole[fmt.Sprint(i)] = append(whole[fmt.Sprint(i)], fmt.Sprint(max(0, i-1-random.IntN(5))))
			}
		}
		for i := range 14 {
			if i >= 12 || random.IntN(8) < i {
				part[fmt.Sprint(i)] = whole[fmt.Sprint(i)]
			}
		}
		got := part.mergeBase("12", "13")
		if got == "" {
			continue
		}
		proven++
		common := whole.reachable("12", nil)
		maps.DeleteFunc(common, func(sha string, _ bool) bool { return !whole.reachable("13", nil)[sha] })
		if !maps.Equal(common, whole.reachable(got, nil)) {
			t.Fatalf("%s is not the only merge base in %v; the part is %v", got, whole, part)
		}
	}
	if proven < 500 {
		t.Errorf("only %d merge bases were proven", proven)
	}
}

func TestShallowFetchFallsBackToAClone(t *testing.T) {
	t.Parallel()
	o := newHTTPOrigin(t)
	old := o.commit("refs/heads/main", files{"a": strings.Repeat("text\n", 1000)})
	head := o.at(o.commit("refs/heads/main", files{"a": strings.Repeat("other\n", 1000)}, old), "refs/heads/main")

	s := open(t)
	ctx := startPlan(t, s, head, 1)
	corruptPacks(t, mirrorOf(t, s, head).shallow, o.git("rev-parse", "main:a"))
	if data, err := s.ReadFile(ctx, head, "a"); len(data) != 6000 || err != nil {
		t.Errorf("a corrupt shallow store: %d bytes, %v", len(data), err)
	}

	o.v0.Store(true) // the server refuses a commit that no ref points to
	wantGit(t, runJob(t, open(t), o.at(old, "refs/heads/main"), 1, Scope{Depth: 1}), old, "rev-list", "HEAD")

	o.denied.Store(true)
	if err := open(t).Ensure(ctx, head); !errors.Is(err, ErrAuth) {
		t.Errorf("want ErrAuth, got %v", err)
	}
}

func TestShallowStoreIsRepacked(t *testing.T) {
	t.Parallel()
	o, s := newOrigin(t), open(t)
	first := o.commitAt(o.chain("refs/heads/main", 3), "refs/heads/main")
	earlier, store := runJob(t, s, first, 1, Scope{Depth: 1}), mirrorOf(t, s, first).shallow
	var blobs strings.Builder
	for i := range maxPacks { // a checkpoint ends a pack
		fmt.Fprintf(&blobs, "blob\ndata 2\n%02d\ncheckpoint\n", i)
	}
	gitIn(t, store.dir, strings.NewReader(blobs.String()), "-c", "fastimport.unpackLimit=0", "fast-import", "--quiet")
	runJob(t, s, withSHA(first, o.commit(first.Ref, files{"a": "1"}, first.SHA)), 2, Scope{Depth: 1})
	if n := len(store.packs()); n > 5 {
		t.Errorf("%d packs are left", n)
	}
	wantGit(t, earlier, "0002", "show", "HEAD:n")
}

// On a warm node, a push with path filters starts one git process.
func TestProcessesOfABuild(t *testing.T) {
	t.Parallel()
	o, trace := newHTTPOrigin(t), filepath.Join(t.TempDir(), "trace")
	s := open(t, func(c *Config) { c.Env = []string{"GIT_TRACE2=" + trace, "GIT_TRACE2_BRIEF=1"} })
	first := o.commit("refs/heads/main", files{"a": "1"})
	o.git("tag", "-a", "-m", "release", "v1", first)
	runJob(t, s, o.at(first, "refs/heads/main"), 1, Scope{})
	if err := os.Remove(trace); err != nil {
		t.Fatal(err)
	}
	c := o.at(o.commit("refs/heads/main", files{"a": "2"}, first), "refs/heads/main")
	c.Before = first
	ctx := startPlan(t, s, c, 2)
	_, _, verifyErr := s.VerifyRef(ctx, c, 2)
	_, _, changedErr := s.Changed(ctx, c)
	if err := errors.Join(verifyErr, changedErr); err != nil {
		t.Fatal(err)
	}
	wantGit(t, runJob(t, s, c, 2, Scope{}), "v1", "describe", "--abbrev=0")
	var started []string
	for line := range strings.Lines(read(t, trace)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "cmd_name" {
			started = append(started, fields[1])
		}
	}
	if !slices.Equal(started, []string{"index-pack"}) {
		t.Errorf("started %v, want only index-pack", started)
	}
}

func TestChangedAgreesWithGit(t *testing.T) {
	t.Parallel()
	o, s := newOrigin(t), open(t)
	c := o.commitAt("", "refs/heads/main")
	c.Before = o.commit(c.Ref, files{
		"file-to-dir": "1", "dir-to-file/a": "1", "gone/deep/a": "1", "same/a": "1", "link": "x", "a.b": "1", "a/b": "1",
		"module": "=> " + strings.Repeat("ab", 20),
	})
	c.SHA = o.commit(c.Ref, files{
		"file-to-dir/a": "1", "dir-to-file": "1", "new/deep/ü x": "1", "same/a": "1", "link": "-> x", "a.b": "2", "a/b": "2",
		"module": "=> " + strings.Repeat("cd", 20),
	}, c.Before)
	ensure(t, s, c)
	got, _, err := s.Changed(t.Context(), c)
	want := append(splitPaths(o.git("diff", "--name-only", "--no-renames", "-z", c.Before, c.SHA)), "module/")
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
