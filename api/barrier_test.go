package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// stateReads are paths whose responses depend on build 1 and its planned job.
var stateReads = []string{
	"/api/v1/builds", "/api/v1/builds/1", "/api/v1/builds/1?index=1", "/api/v1/builds/1/tests", "/api/v1/jobs",
	"/api/v1/jobs/1.1", "/api/v1/repos/acme/api", "/api/v1/nodes", "/api/v1/secrets", "/cc.xml", "/", "/builds/1",
}

// wantNewest reads path at n and checks that the response is from the newest state.
func wantNewest(t *testing.T, n *apitest.Node, path string) {
	t.Helper()
	if got := n.Call("GET", path, "").Want(200).Header.Get(api.HeaderIndex); got != fmt.Sprint(n.World.Index) {
		t.Errorf("GET %s at %s: index %s, want %d", path, n.ID, got, n.World.Index)
	}
}

func TestFollowerWaitsForTheLeadersIndex(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.HoldForIndex = 10 * time.Second }, "a", "b")
	b := w.Nodes["b"]
	b.WaitCalled = make(chan struct{}, 1)
	b.Pause()
	w.Build("test")
	var applying sync.WaitGroup
	defer applying.Wait()
	done := make(chan struct{})
	defer close(done)
	applying.Go(func() {
		select {
		case <-b.WaitCalled:
			b.Resume()
		case <-done:
		}
	})
	var s api.Status
	b.Call("GET", "/api/v1/status", "").Want(200).Decode(&s)
	if s.Node != "b" || s.Index != w.Index {
		t.Errorf("node %s responded at index %d, want b at %d", s.Node, s.Index, w.Index)
	}
}

func TestLeaderAnnouncesACommitOnceToAFollowerThatLacksIt(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	a, b := w.Nodes["a"], w.Nodes["b"]
	wantNewest(t, b, "/api/v1/builds")
	if n := a.Announcements.Load(); n != 0 {
		t.Errorf("%d announcements for a follower that is up to date", n)
	}
	b.Pause()
	for want := int64(1); want <= 2; want++ {
		w.Build()
		wantNewest(t, b, "/api/v1/builds")
		wantNewest(t, b, "/api/v1/builds")
		if n := a.Announcements.Load(); n != want {
			t.Errorf("%d announcements after %d writes", n, want)
		}
	}
}

func TestLaggingFollowerForwardsReads(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	b := w.Nodes["b"]
	b.WaitCalled = make(chan struct{}, len(stateReads))
	b.Pause()
	w.Build("test")
	for _, path := range stateReads {
		wantNewest(t, b, path)
	}
	if len(b.WaitCalled) != 1 {
		t.Errorf("%d reads waited for the local state, want only the first", len(b.WaitCalled))
	}
	b.Call("GET", "/api/v1/builds/2", "").WantProblem(404, api.CodeNotFound)
	b.Call("GET", "/api/v1/jobs/1.2", "").WantProblem(404, api.CodeNotFound)

	b.Resume()
	var s api.Status
	b.Call("GET", "/api/v1/status", "").Want(200).Decode(&s)
	if s.Node != "b" {
		t.Errorf("node %s responded after b had caught up", s.Node)
	}
}

// Tools that compare the states of voters need each node's own state, not the leader's.
func TestStaleReadsShowTheNodesOwnState(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	b, applied := w.Nodes["b"], w.Index
	b.Pause()
	w.Build()
	c, err := client.New(client.Config{Addrs: []string{b.Public.URL}, Token: b.Auth.Token()})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Copy(t.Context()); err != nil || got.Index != applied {
		t.Errorf("copy at index %d, error %v; want index %d", got.Index, err, applied)
	}
	if got, err := c.StaleStatus(t.Context()); err != nil || got.Node != "b" || got.Index != applied {
		t.Errorf("status of %s at index %d, error %v; want b at %d", got.Node, got.Index, err, applied)
	}
	if got := w.Requests.Load(); got != 0 {
		t.Errorf("stale reads took %d requests to other nodes", got)
	}
	b.Call("GET", fmt.Sprintf("/api/v1/builds?stale&index=%d", w.Index), "").WantProblem(503, api.CodeIndexTimeout)
	b.Call("GET", "/api/v1/builds?stale=maybe", "").WantProblem(422, api.CodeInvalid)
	wantNewest(t, b, "/api/v1/builds?stale&consistent")
}

func TestOneProbePerRequest(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build()
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1, By: "t"}})
	reader := token(w, "reader", fsm.RoleReader)
	for node, want := range map[fsm.NodeID]int64{"a": 0, "b": 1} {
		before := w.Requests.Load()
		w.Nodes[node].CallWithoutToken("GET", "/builds/1", "", reader...).Want(200) // reads the token, the build and its timeline
		if got := w.Requests.Load() - before; got != want {
			t.Errorf("a page at %s took %d requests to other nodes, want %d", node, got, want)
		}
	}
}

func TestReadsWithoutALeader(t *testing.T) {
	for name, fail := range map[string]func(*apitest.World){
		"no leader elected":  func(w *apitest.World) { w.Elect("") },
		"leader unreachable": func(w *apitest.World) { w.Nodes["a"].Disconnect() },
		"leader deposed":     func(w *apitest.World) { w.Elect(""); w.Nodes["b"].StaleLeader = "a" },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil, "a", "b", "c")
			b, c := w.Nodes["b"], w.Nodes["c"]
			c.StopReplicating()
			w.Build("test")
			known, applied := token(w, "known", fsm.RoleReader), fmt.Sprint(w.Index)
			w.Nodes["a"].StopReplicating() // b is the only voter that c can choose
			fail(w)
			for _, n := range []*apitest.Node{b, c} {
				for _, path := range stateReads {
					wantNewest(t, n, path)
				}
				n.CallWithoutToken("GET", "/api/v1/builds?index="+applied, "", known...).Want(200)
				n.Call("GET", fmt.Sprintf("/api/v1/builds?index=%d", w.Index+1), "").WantProblem(503, api.CodeIndexTimeout)
				// The token may exist at the leader.
				n.CallWithoutToken("GET", "/api/v1/builds", "", "Authorization", "Bearer nwa_new").WantProblem(503, api.CodeNoLeader)
			}
		})
	}
}

// Clients stop following after a 404, so only a node that is up to date may send one.
func TestStreamOfAnUnknownBuildWithoutALeader(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	b := w.Nodes["b"]
	paths := []string{"/api/v1/jobs/1.1/logs/stream", "/api/v1/builds/1/events"}
	for _, path := range paths {
		b.Call("GET", path, "").WantProblem(404, api.CodeNotFound)
	}
	b.Pause()
	w.Build("test")
	w.Nodes["a"].Disconnect()
	for _, path := range paths {
		b.Call("GET", path, "").WantProblem(503, api.CodeNoLeader)
	}
}

func TestNodeWithoutLogSkipsUnreachableVoters(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c", "d")
	d := w.Nodes["d"]
	d.StopReplicating()
	w.Build()
	w.Nodes["a"].Disconnect()
	w.Nodes["b"].Disconnect()
	var s api.Status
	d.Call("GET", "/api/v1/status", "").Want(200).Decode(&s)
	if s.Node != "c" || s.Index != w.Index {
		t.Errorf("node %s responded at index %d, want c at %d", s.Node, s.Index, w.Index)
	}
}

func TestNewLeaderAppliesItsBacklogFirst(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	b, c := w.Nodes["b"], w.Nodes["c"]
	b.Pause()
	c.Pause()
	w.Build("test")
	b.Backlog.Store(true)
	w.Elect("b")
	b.VerifyErr = api.ErrNotLeader // b loses the leadership before it has applied the build
	for _, n := range []*apitest.Node{b, c} {
		n.Call("GET", "/api/v1/builds/1", "").WantProblem(503, api.CodeNotLeader)
	}
	b.Resume()
	b.Backlog.Store(false)
	for _, n := range []*apitest.Node{b, c} {
		wantNewest(t, n, "/api/v1/builds/1")
	}
}

func TestTokensAreReadBehindTheBarrier(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	a, b := w.Nodes["a"], w.Nodes["b"]
	revoked := token(w, "revoked", fsm.RoleReader)
	b.Pause()
	a.Call("DELETE", "/api/v1/tokens/revoked", "").Want(204)
	created := token(w, "created", fsm.RoleDeveloper)
	for _, path := range []string{"/api/v1/builds", "/api/v1/leader"} { // b serves /api/v1/leader itself
		b.CallWithoutToken("GET", path, "", created...).Want(200)
		b.CallWithoutToken("GET", path, "", revoked...).WantProblem(401, api.CodeUnauthorized)
	}
	b.CallWithoutToken("POST", "/api/v1/builds", newBuild, created...).Want(307)
}

// A stream that began without a leader must not keep the result of its barrier. Otherwise the revocation of its
// token would stay unconfirmed forever.
func TestStreamFromAnOutageEndsWithItsToken(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.StreamPing = 10 * time.Millisecond }, "a", "b")
	reader := token(w, "reader", fsm.RoleReader)
	w.Elect("")
	stream := w.Nodes["b"].Stream("/api/v1/builds/events", reader...)
	w.Elect("a")
	w.Nodes["a"].Call("DELETE", "/api/v1/tokens/reader", "").Want(204)
	if events := stream.ReadAll(); len(events) > 0 {
		t.Errorf("events %q, want the end of the stream", events)
	}
}

// Older nodes request the index without a query, at any node.
func TestIndexPath(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	get := func(node fsm.NodeID, query string) string {
		resp := httptest.NewRecorder()
		w.Nodes[node].Server.NodeHandler().ServeHTTP(resp, httptest.NewRequest(http.MethodGet, api.IndexPath+query, nil))
		return strings.TrimSpace(fmt.Sprint(resp.Code, " ", resp.Header().Get(api.HeaderIndex)))
	}
	got := []string{get("a", ""), get("b", ""), get("a", "?leader"), get("b", "?leader")}
	w.Nodes["a"].Backlog.Store(true)
	got = append(got, get("a", "?leader"))
	if got, want := strings.Join(got, ", "), "204 2, 204 2, 204 2, 421, 425"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
