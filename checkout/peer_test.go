package checkout

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// fakePeers connects a node to the PeerHandler of the node "a".
type fakePeers struct {
	a      *Mirrors
	refuse error                                      // the result of authorization
	alter  func(operation string, body []byte) []byte // may change a response

	mu    sync.Mutex
	bytes map[string]int // of responses, by operation
}

var fromA = []fsm.NodeID{"unreachable", "a"}

func (p *fakePeers) CallGit(ctx context.Context, node fsm.NodeID, operation string, request json.RawMessage) (io.ReadCloser, error) {
	if node != "a" {
		return nil, errors.New("connection refused")
	}
	response := httptest.NewRecorder()
	p.a.PeerHandler(func(*http.Request, string) error { return p.refuse }).
		ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/git/"+operation, bytes.NewReader(request)))
	if response.Code != http.StatusOK {
		return nil, fmt.Errorf("status %d: %s", response.Code, response.Body)
	}
	body := response.Body.Bytes()
	if p.alter != nil {
		body = p.alter(operation, body)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes[operation] += len(body)
	return io.NopCloser(bytes.NewReader(body)), nil
}

// openWithPeer opens the mirrors of a node whose peer is a.
func openWithPeer(t *testing.T, a *Mirrors) (*Mirrors, *fakePeers) {
	peers := &fakePeers{a: a, bytes: map[string]int{}}
	return open(t, func(c *Config) { c.Peers = peers }), peers
}

func (o *httpOrigin) wantPacks(t *testing.T, want int64) {
	t.Helper()
	if got := o.packs.Swap(0); got != want {
		t.Errorf("the remote sent %d packs, want %d", got, want)
	}
}

func TestObjectsComeFromPeersAndRefsFromTheRemote(t *testing.T) {
	t.Parallel()
	o, a := newHTTPOrigin(t), open(t)
	b, peers := openWithPeer(t, a)
	c := o.at(o.chain("refs/heads/main", 10), "refs/heads/main")
	push := func(ref, text string) {
		before := c.SHA
		c = o.at(o.commit(ref, files{"large": incompressible(), "a": text}, before), ref)
		c.Before = before
	}
	ensure(t, a, c)
	push("refs/heads/main", "1")
	o.git("tag", "-a", "-m", "release", "deleted", c.SHA)
	ensure(t, a, c) // into a second pack
	o.git("tag", "-d", "deleted")
	o.git("tag", "added", c.Before)
	o.wantPacks(t, 2)

	dir := runJob(t, b, c, 1, Scope{Peers: fromA})
	wantGit(t, dir, "11", "rev-list", "--count", "HEAD")
	wantGit(t, dir, "added", "tag")
	o.wantPacks(t, 0)

	for i, ref := range []string{"refs/heads/main", "refs/pull/1/head"} {
		push(ref, ref)
		ensure(t, a, c)
		o.wantPacks(t, 1)
		wantGit(t, runJob(t, b, c, fsm.BuildID(2+i), Scope{Peers: fromA}), fmt.Sprint(12+i), "rev-list", "--count", "HEAD")
		o.wantPacks(t, 0)
	}

	// The peer has only the push before. The remote sends only the last one.
	c.SHA = o.commit("refs/heads/main", files{"large": incompressible()[1:] + "x", "b": reversed(incompressible())}, c.SHA)
	ensure(t, a, o.at(c.SHA, "refs/heads/main"))
	o.bytes.Store(0)
	c.Before, c.Ref = c.SHA, "refs/heads/main"
	c.SHA = o.commit(c.Ref, files{"b": reversed(incompressible())}, c.Before)
	wantGit(t, runJob(t, b, c, 4, Scope{Peers: fromA}), "15", "rev-list", "--count", "origin/main")
	if sent := o.bytes.Load(); sent > 8<<10 || peers.bytes[packOperation] > 80<<10 {
		t.Errorf("the remote sent %d bytes, and the peer %v", sent, peers.bytes)
	}
	wantGit(t, mirrorOf(t, b, c).dir, "", "fsck", "--no-dangling")
}

func reversed(text string) string {
	data := []byte(text)
	slices.Reverse(data)
	return string(data)
}

func TestShallowHistoryComesFromAPeer(t *testing.T) {
	t.Parallel()
	for _, peerDepth := range []int{0, 3} {
		o, a := newHTTPOrigin(t), open(t)
		b, peers := openWithPeer(t, a)
		sha := o.chain("refs/heads/main", 10)
		for build := range fsm.BuildID(2) {
			sha = o.commit("refs/heads/main", files{"large": incompressible(), "a": fmt.Sprint(build)}, sha)
			c := o.at(sha, "refs/heads/main")
			runJob(t, a, c, build+1, Scope{Depth: peerDepth})
			o.wantPacks(t, 1)
			wantGit(t, runJob(t, b, c, build+1, Scope{Depth: 2, Peers: fromA}), "2", "rev-list", "--count", "HEAD")
			o.wantPacks(t, 0)
		}
		if n := storedCommits(t, b, o.at(sha, "")); n != 3 || peers.bytes[packOperation] > 80<<10 {
			t.Errorf("peer with depth %d: got %d commits in %v bytes", peerDepth, n, peers.bytes)
		}
	}
}

func TestJobsShareThePrefetchedClone(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o, release := originAt(t, root, "api.git", "sha1"), make(chan struct{})
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		<-release
		next.ServeHTTP(w, r)
	})
	c := o.commitAt(o.chain("refs/heads/main", 5), "refs/heads/main")
	c.CloneURL = server.URL + "/api.git"
	a := open(t)
	b, peers := openWithPeer(t, a)
	ctx, cancel := context.WithCancel(t.Context())
	a.Prefetch(ctx, c)
	cancel() // the plan job ends

	b.Prefetch(WithScope(t.Context(), Scope{Peers: fromA}), c)
	if mirrorOf(t, b, c).cloning.Load() {
		t.Error("a second node is also cloning")
	}
	finishClone := sync.OnceFunc(func() { close(release) })
	peers.alter = func(_ string, body []byte) []byte { finishClone(); return body } // after b has seen it running
	wantGit(t, runJob(t, b, c, 1, Scope{Peers: fromA}), "5", "rev-list", "--count", "HEAD")
	if peers.bytes[filesOperation] == 0 {
		t.Error("the clone was not copied")
	}
}

func TestCloseStopsAPrefetch(t *testing.T) {
	t.Parallel()
	g := newGate()
	c := fsm.Commit{Repo: "api", CloneURL: serve(t, t.TempDir(), g.filter).URL + "/api.git", SHA: strings.Repeat("ab", 20)}
	s, err := Open(Config{Dir: t.TempDir(), Protocols: []string{"http"}}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.Prefetch(t.Context(), c)
	<-g.arrived
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	<-g.disconnected
}

func TestPeerFailuresFallBackToTheRemote(t *testing.T) {
	t.Parallel()
	o, a := newHTTPOrigin(t), open(t)
	first := o.at(o.commit("refs/heads/main", files{"large": incompressible()}), "refs/heads/main")
	ensure(t, a, first)
	c := o.at(o.commit("refs/heads/main", files{"large": incompressible(), "a": "1"}, first.SHA), "refs/heads/main")
	ensure(t, a, c)
	flip := func(at func([]byte) int) func([]byte) []byte {
		return func(body []byte) []byte { body[at(body)]++; return body }
	}
	for name, test := range map[string]struct {
		depth  int
		damage func([]byte) []byte
	}{
		"refused":           {},
		"damaged pack":      {0, flip(func(b []byte) int { return bytes.Index(b, []byte("PACK")) + 20 })},
		"damaged index":     {0, flip(func(b []byte) int { return bytes.Index(b, []byte("\xfftOc")) + 1040 })},
		"ends after a pack": {0, func(b []byte) []byte { return b[:bytes.LastIndex(b, []byte("pack-"))] }},
		"lacks its end":     {0, func(b []byte) []byte { return b[:len(b)-3*512] }},
		"truncated shallow": {1, func(b []byte) []byte { return b[:len(b)/2] }},
	} {
		b, peers := openWithPeer(t, a)
		peers.alter = func(operation string, body []byte) []byte {
			if operation == offerOperation {
				return body
			}
			return test.damage(body)
		}
		if test.damage == nil {
			peers.refuse = errors.New("reserved for another repository")
		}
		o.packs.Store(0)
		wantGit(t, runJob(t, b, c, 1, Scope{Depth: test.depth, Peers: fromA}), "", "fsck", "--no-dangling")
		if o.packs.Load() != 1 || exists(filepath.Join(mirrorOf(t, b, c).dir, receivingDir)) {
			t.Errorf("%s: the remote sent %d packs, or files were left", name, o.packs.Load())
		}
		if test.damage == nil && len(peers.bytes) > 0 {
			t.Errorf("%s: the peer sent %v", name, peers.bytes)
		}
	}
}

func TestPeersDoNotReplaceAccessToTheRemote(t *testing.T) {
	t.Parallel()
	o, a := newHTTPOrigin(t), open(t)
	c := o.at(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, a, c)
	o.denied.Store(true)
	for depth := range 2 {
		b, peers := openWithPeer(t, a)
		err := b.Ensure(WithScope(t.Context(), Scope{Depth: depth, Peers: fromA}), c)
		if !errors.Is(err, ErrAuth) || peers.bytes[filesOperation]+peers.bytes[packOperation] > 0 {
			t.Errorf("depth %d: got %v after %v bytes; want ErrAuth and no objects", depth, err, peers.bytes)
		}
	}
}

func TestPeerHandlerRejectsBadRequests(t *testing.T) {
	t.Parallel()
	o, a := newOrigin(t), open(t)
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, a, c)
	_, peers := openWithPeer(t, a)
	for _, test := range []struct{ operation, url, rest, want string }{
		{packOperation, c.CloneURL, `, "wants": ["HEAD"]`, "status 400"},
		{packOperation, c.CloneURL + "-other", "", "status 404"},
		{"unknown", c.CloneURL, "", "status 404"},
	} {
		request := fmt.Appendf(nil, `{"source": %q, "hash": "sha1"%s}`, test.url, test.rest)
		if _, err := peers.CallGit(t.Context(), "a", test.operation, request); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s %s: got %v, want %s", test.operation, request, err, test.want)
		}
	}
}

// A crash interrupts the installation of copied packs, after the pack with the commit and before that with its history.
func TestOpenInstallsReceivedPacks(t *testing.T) { // not parallel: a starting git process briefly inherits the lock
	o, cfg := newOrigin(t), Config{Dir: t.TempDir(), Protocols: []string{"file"}}
	s, err := Open(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, s, c)
	m := mirrorOf(t, s, c)
	history, received := m.packs()[0], filepath.Join(m.dir, receivedDir)
	c.SHA = o.commit(c.Ref, files{"a": "2"}, c.SHA)
	ensure(t, s, c)
	err = errors.Join(s.Close(), os.Mkdir(received, 0o755),
		os.Rename(history+".idx", filepath.Join(received, filepath.Base(history)+".idx")))
	if err != nil {
		t.Fatal(err)
	}
	s = open(t, func(c *Config) { c.Dir = cfg.Dir })
	wantGit(t, newWorkspace(t, s, c, defaultClone), "2", "rev-list", "--count", "HEAD")
}
