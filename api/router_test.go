package api_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// writes lists the paths and bodies of write requests, which the leader must serve.
var writes = [][2]string{
	{"/api/v1/builds", newBuild}, {"/api/v1/builds/1/retry", ""}, {"/api/v1/nodes/a/drain", ""},
	{"/api/v1/nodes/a/resume", ""}, {"/api/v1/builds/1/cancel", ""},
}

func TestWritesAtAFollowerAreSentToTheLeader(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build()
	leader := strings.TrimPrefix(w.Nodes["a"].Public.URL, "http://")
	for _, write := range writes {
		path := write[0] + "?x=%2F1"
		before := w.Index
		resp := w.Nodes["b"].Call("POST", path, write[1]).Want(307)
		if got, want := resp.Header.Get("Location"), "http://"+leader+path; got != want ||
			resp.Header.Get(api.HeaderLeader) != leader {
			t.Errorf("Location %q, %s %q; want %q", got, api.HeaderLeader, resp.Header.Get(api.HeaderLeader), want)
		}
		if w.Index != before {
			t.Errorf("POST %s changed the state at the follower", path)
		}
		if status := w.Nodes["a"].Call("POST", path, write[1]).Status; status/100 != 2 {
			t.Errorf("POST %s at the leader: status %d", path, status)
		}
	}
}

func TestForwardProxiesWrites(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.Forward = true }, "a", "b")
	w.Build()
	for _, write := range writes {
		resp := w.Nodes["b"].Call("POST", write[0], write[1], "Idempotency-Key", write[0])
		if resp.Status/100 != 2 || resp.Header.Get("Location") != "" || len(resp.Header[api.HeaderIndex]) != 1 {
			t.Errorf("POST %s: %d %v %s", write[0], resp.Status, resp.Header, resp.Body)
		}
	}
	if got := w.Nodes["b"].State().BuildCount(); got != 3 {
		t.Errorf("%d builds, want 3", got)
	}
	w.Nodes["b"].Call("POST", "/api/v1/builds", `{}`).WantProblem(422,
		api.CodeInvalid) // the leader's error is passed through
	w.Nodes["a"].Down = true
	w.Nodes["b"].Call("POST", "/api/v1/builds", newBuild).WantProblem(503, api.CodeNodeUnreachable)
}

// Any node accepts webhooks, even while there is no leader.
func TestWebhooksAreServedByAnyNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	for _, leader := range []fsm.NodeID{"a", ""} {
		w.Elect(leader)
		for _, path := range []string{"/hooks/github", "/commit"} {
			for _, n := range w.Nodes {
				if got, want := n.CallWithoutToken("POST", path, "text").Want(200).Body, string(n.ID)+" "+path+" text"; got != want {
					t.Errorf("at %s: got %q, want %q", n.ID, got, want)
				}
			}
		}
	}
	w.Nodes["b"].Call("GET", "/hooks/github", "").WantProblem(404, api.CodeNotFound)
}

// Two nodes each believe that the other is the leader.
func TestRequestsAreForwardedOnlyOnce(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.Forward = true }, "a", "b")
	w.Nodes["a"].StaleLeader = "b"
	w.Nodes["b"].StaleLeader = "a"
	for _, path := range []string{"/api/v1/push", "/api/v1/builds/1/retry"} {
		for _, forged := range []string{"", "-5", "x"} {
			headers := []string{}
			if forged != "" {
				headers = []string{"X-Narwhal-Passed", forged}
			}
			before := w.Requests.Load()
			resp := w.Nodes["a"].Call("POST", path, "", headers...).WantProblem(503, api.CodeLoop)
			if resp.Header.Get("Retry-After") == "" {
				t.Error("the response has no Retry-After")
			}
			if got := w.Requests.Load() - before; got > 1 {
				t.Errorf("POST %s was forwarded %d times", path, got)
			}
		}
	}
	// A forwarded request is not redirected either, because the first node would pass the redirect on to a client,
	// such as a forge, that cannot follow it.
	w = newWorld(t, nil, "a", "b", "c")
	w.Elect("c")
	w.Nodes["a"].StaleLeader = "b"
	w.Nodes["a"].Call("GET", "/api/v1/builds?consistent", "").WantProblem(503, api.CodeLoop)
}

func TestIndexAndConsistentReads(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build()
	n := w.Nodes["b"]
	index := fmt.Sprint(w.Index)
	for _, path := range []string{
		"/api/v1/builds", "/api/v1/builds/1", "/api/v1/jobs", "/api/v1/jobs/1.0", "/api/v1/nodes", "/api/v1/status",
		"/api/v1/jobs/1.0/logs", "/",
	} {
		if got := n.Call("GET", path, "").Want(200).Header[api.HeaderIndex]; len(got) != 1 || got[0] != index {
			t.Errorf("GET %s: index %q, want %s", path, got, index)
		}
	}
	n.Call("GET", "/api/v1/builds/1?index="+index, "").Want(200)
	n.Call("GET", fmt.Sprintf("/api/v1/builds/1?index=%d", w.Index+1), "").WantProblem(503, api.CodeIndexTimeout)

	// The leader serves a consistent read after confirming its leadership with a quorum.
	for _, query := range []string{"consistent", "consistent=true", "consistent=1"} {
		before := w.Nodes["a"].VerifyCalls
		n.Call("GET", "/api/v1/builds?"+query, "").Want(200)
		if w.Nodes["a"].VerifyCalls != before+1 {
			t.Errorf("?%s was served without verifying the leader", query)
		}
	}
	before := w.Nodes["a"].VerifyCalls
	n.Call("GET", "/api/v1/builds?consistent=false", "").Want(200)
	if w.Nodes["a"].VerifyCalls != before {
		t.Error("a plain read verified the leader")
	}
	w.Nodes["a"].VerifyErr = context.DeadlineExceeded
	n.Call("GET", "/api/v1/builds?consistent", "").WantProblem(503, api.CodeNotLeader)
	w.Elect("")
	n.Call("GET", "/api/v1/builds?consistent", "").WantProblem(503, api.CodeNoLeader)
	n.Call("GET", "/api/v1/builds", "").Want(200) // a plain read works without a leader
}

// TestReadYourWrite reads from a follower that has not applied the write yet.
func TestReadYourWrite(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.HoldForIndex = 10 * time.Second }, "a", "b")
	n := w.Nodes["b"]
	n.WaitCalled = make(chan struct{}, 1)
	index := w.Index + 1
	var adding sync.WaitGroup
	adding.Go(func() {
		<-n.WaitCalled
		w.Build()
	})
	var b api.Build
	n.Call("GET", fmt.Sprintf("/api/v1/builds/1?index=%d", index), "").Want(200).Decode(&b)
	adding.Wait()
	if b.ID != 1 {
		t.Errorf("build %+v", b)
	}
}

// A request that needs the leader waits for an election in progress.
func TestRequestWaitsForAnElection(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.HoldWithoutLeader = 10 * time.Second }, "a", "b")
	w.Elect("")
	n := w.Nodes["b"]
	n.LeaderCalled = make(chan struct{}, 1)
	var electing sync.WaitGroup
	electing.Go(func() {
		<-n.LeaderCalled
		w.Elect("a")
	})
	n.Call("GET", "/api/v1/builds?consistent", "").Want(200)
	electing.Wait()
}

// Without a leader, a request fails after the default timeout. The test uses virtual time.
func TestWaitForLeaderTimesOut(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	synctest.Test(t, func(t *testing.T) {
		cluster := leaderless{n, make(chan struct{})}
		deps := n.Deps()
		deps.Cluster = cluster
		server, err := api.New(api.Config{URL: "http://x", Check: func(fsm.Commit) error { return nil }}, deps, discard())
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		r := httptest.NewRequest("GET", "/api/v1/builds?consistent", nil)
		r.Header.Set("Authorization", "Bearer "+n.Auth.Token())
		resp := httptest.NewRecorder()
		server.Handler().ServeHTTP(resp, r)
		if took := time.Since(start); resp.Code != 503 || took != 5*time.Second {
			t.Errorf("status %d after %s, want 503 after 5s", resp.Code, took)
		}
	})
}

type leaderless struct {
	*apitest.Node
	never chan struct{}
}

func (l leaderless) Leader() (api.Leader, <-chan struct{}) { return api.Leader{}, l.never }

// A node without the Raft log forwards reads to the leader.
func TestNodeWithoutLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["b"]
	n.AppliesLog = false
	w.Build("test")
	var b api.Build
	resp := n.Call("GET", "/api/v1/builds/1", "").Want(200)
	resp.Decode(&b)
	if b.ID != 1 || resp.Header.Get(api.HeaderIndex) != fmt.Sprint(w.Index) {
		t.Errorf("build %+v at index %s", b, resp.Header.Get(api.HeaderIndex))
	}
	s := n.Stream("/api/v1/builds/1/events")
	if e := s.Next(); e.Name != "build" {
		t.Errorf("event %+v", e)
	}
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1, By: "t"}})
	if e := s.Next(); e.Name != "end" || !strings.Contains(e.Data, `"canceled"`) {
		t.Errorf("event %+v", e)
	}
	if body := n.Call("GET", "/builds/1", "").Want(200).Body; !strings.Contains(body, "acme/api") {
		t.Errorf("page %s", body)
	}
	w.Nodes["a"].Down = true // the only voter
	n.Call("GET", "/api/v1/builds/1", "").WantProblem(503, api.CodeNodeUnreachable)
}

func TestStatusAndHealth(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["b"]
	w.Build("test")
	var s api.Status
	n.Call("GET", "/api/v1/status", "").Want(200).Decode(&s)
	if s.ClusterID != "c1" || s.Node != "b" || s.Leader == nil || s.Leader.ID != "a" || s.Leader.Self ||
		len(s.Members) != 2 ||
		s.Builds.Kept != 1 || s.Builds.Live != 1 || s.Jobs.Queued != 1 || s.Index != w.Index || s.Version != "test" {
		t.Errorf("status %+v", s)
	}
	var l api.LeaderView
	w.Nodes["a"].Call("GET", "/api/v1/leader", "").Want(200).Decode(&l)
	if l.ID != "a" || l.Name != "host-a" || !l.Self || "http://"+l.APIAddr != w.Nodes["a"].Public.URL ||
		len(l.Others) != 1 || "http://"+l.Others[0] != n.Public.URL {
		t.Errorf("leader %+v", l)
	}
	n.CallWithoutToken("GET", "/readyz", "").Want(200)
	w.Elect("")
	for _, path := range []string{"/readyz", "/api/v1/health"} {
		n.CallWithoutToken("GET", path, "").WantProblem(503, api.CodeNoLeader)
	}
	n.CallWithoutToken("GET", "/healthz", "").Want(200) // the process is alive, and a restart would not help
	n.Call("GET", "/api/v1/leader", "").WantProblem(503, api.CodeNoLeader)
	n.Call("GET", "/api/v1/status", "").Want(200).Decode(&s)
}

// A new leader serves reads only after it has applied all earlier commits.
func TestNewLeaderCatchesUpBeforeReads(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := w.Build("test")
	a := w.Nodes["a"]
	a.AppliesLog = false
	before := a.VerifyCalls
	a.Call("GET", fmt.Sprintf("/api/v1/builds/%d", id), "").Want(200)
	if a.VerifyCalls != before+1 {
		t.Errorf("VerifyLeader was called %d times, want 1", a.VerifyCalls-before)
	}
}

func TestStatusWithoutLeaderOrState(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.HoldWithoutLeader = time.Millisecond }, "a", "b")
	survivor := w.Nodes["b"]
	survivor.StopReplicating()
	w.Nodes["a"].Disconnect()
	w.Elect("")

	var status api.Status
	survivor.Call("GET", "/api/v1/status?partial=true", "").Want(200).Decode(&status)
	if !status.NoState || status.Node != "b" || len(status.Members) != 2 {
		t.Errorf("status = %+v, want the members and no state", status)
	}

	survivor.Call("GET", "/api/v1/builds", "").WantProblem(503, api.CodeNoLeader)
	survivor.Call("GET", "/api/v1/status", "").WantProblem(503, api.CodeNoLeader)
	survivor.CallWithoutToken("GET", "/api/v1/status?partial=true", "").Want(401)
}
