package api_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestFollowLog streams a log from before the job is placed until it ends, on the job's node and on other nodes.
func TestFollowLog(t *testing.T) {
	for _, at := range []fsm.NodeID{"a", "b", "c"} {
		t.Run("at "+string(at), func(t *testing.T) {
			w := newWorld(t, nil, "a", "b", "c")
			w.Nodes["c"].AppliesLog = false
			id := job(w.Build("test"), 1)
			runner := w.Nodes["b"]
			s := w.Nodes[at].Stream("/api/v1/jobs/1.1/logs/stream")
			s.WantNext("status 0 queued")
			w.Assign(id, "b")
			s.WantNext("status 1 assigned")
			runner.Logs.Write(t, id, 1, "one", "two <&>\\n")
			w.Start(id)
			s.WantNext("status 1 running")
			s.WantNext("line 1 one")
			s.WantNext("line 1 two <&>\\n")
			runner.Logs.Write(t, id, 1, "three")
			s.WantNext("line 1 three")
			runner.Logs.Write(t, id, 1, "the last")
			w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 99})
			if got := s.ReadAll(); !slices.Equal(got, []string{"line 1 the last", "status 1 passed", "end 1 passed"}) &&
				!slices.Equal(got, []string{"status 1 passed", "line 1 the last", "end 1 passed"}) {
				t.Errorf("final events %q", got)
			}
		})
	}
}

// When the node of a job dies, the stream reports that the log is unavailable and continues with the next attempt.
func TestFollowLogOverAttempts(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	w.Nodes["b"].Logs.Write(t, id, 1, "one")
	s := w.Nodes["a"].Stream("/api/v1/jobs/1.1/logs/stream")
	s.WantNext("status 1 running")
	s.WantNext("line 1 one")
	pinned := w.Nodes["a"].Stream("/api/v1/jobs/1.1/logs/stream?attempt=1")
	w.Nodes["b"].Disconnect()
	s.WantNext("problem " + api.CodeNodeUnreachable)
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "gone"}})
	var got []string
	for got = append(got, s.Next().Summary(t)); !strings.HasPrefix(got[len(got)-1], "status 0"); got = append(got,
		s.Next().Summary(t)) {
	}
	if want := []string{"status 1 errored", "problem " + api.CodeNodeUnreachable, "status 0 queued"}; !slices.Equal(got,
		want) {
		t.Errorf("events after the node was lost: %q, want %q", got, want)
	}
	if got := pinned.ReadAll(); got[len(got)-1] != "end 1 errored" {
		t.Errorf("the stream of attempt 1 ends with %q", got)
	}
	w.Assign(id, "a")
	w.Start(id)
	w.Nodes["a"].Logs.Write(t, id, 2, "again")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 9})
	if got := s.ReadAll(); got[len(got)-1] != "end 2 passed" || !slices.Contains(got, "line 2 again") {
		t.Errorf("remaining events %q", got)
	}
}

// TestFollowLogBeforeThePlan streams the log of a job that does not exist yet.
func TestFollowLogBeforeThePlan(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build()
	streams := make(chan *apitest.Events)
	go func() { streams <- w.Nodes["b"].Stream("/api/v1/jobs/1.1/logs/stream") }()
	select {
	case <-streams:
		t.Fatal("got a response before the build was planned")
	case <-time.After(100 * time.Millisecond):
	}
	w.Plan(1, "test")
	s := <-streams
	s.WantNext("status 0 queued")
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.2/logs/stream", "").WantProblem(404, api.CodeNotFound)
}

// TestFollowLogResumes resumes a stream from an event ID and from an offset.
func TestFollowLogResumes(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	w.Nodes["b"].Logs.Write(t, id, 1, "one", "two", "three")
	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, LogBytes: 9})
	n := w.Nodes["a"]
	s := n.Stream("/api/v1/jobs/1.1/logs/stream")
	var first apitest.Event
	for first.Name != "line" {
		first = s.Next()
	}
	_, offset, _ := strings.Cut(first.ID, "/")
	want := []string{"line 1 two", "line 1 three"}
	lines := func(s *apitest.Events) (out []string) {
		for _, text := range s.ReadAll() {
			if strings.HasPrefix(text, "line") {
				out = append(out, text)
			}
		}
		return out
	}
	for name, s := range map[string]*apitest.Events{
		"by event ID":              n.Stream("/api/v1/jobs/1.1/logs/stream", "Last-Event-ID", first.ID),
		"by offset":                n.Stream("/api/v1/jobs/1.1/logs/stream", "Last-Event-ID", offset),
		"by offset in the query":   n.Stream("/api/v1/jobs/1.1/logs/stream?attempt=1&offset=" + offset),
		"by event ID in the query": n.Stream("/api/v1/jobs/1.1/logs/stream?offset=0&last=" + first.ID),
		"with both ID and offset":  n.Stream("/api/v1/jobs/1.1/logs/stream?offset=0", "Last-Event-ID", first.ID),
	} {
		if got := lines(s); !slices.Equal(got, want) {
			t.Errorf("resumed %s: %q, want %q", name, got, want)
		}
	}
	for _, bad := range []string{"x", "1/x", "0/5", "1/-1", "-1"} {
		n.Call("GET", "/api/v1/jobs/1.1/logs/stream", "", "Last-Event-ID", bad).WantProblem(422, api.CodeInvalid)
	}
	n.Call("GET", "/api/v1/jobs/1.7/logs/stream", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/1.1/logs/stream?attempt=2", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/1.1/logs/stream?attempt=0", "").WantProblem(422, api.CodeInvalid)
}

func TestFollowBuild(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build("test")
	s := w.Nodes["b"].Stream("/api/v1/builds/1/events")
	s.WantNext("build 0 running")
	w.Assign(job(1, 1), "b")
	e := s.Next()
	var b api.Build
	if err := json.Unmarshal([]byte(e.Data), &b); err != nil || e.Name != "build" || b.Jobs[1].Status != fsm.Assigned ||
		e.ID != fmt.Sprint(w.Index) {
		t.Errorf("event %+v: %v", e, err)
	}
	w.Build() // another build must not cause an event
	w.Start(job(1, 1))
	s.WantNext("build 0 running")
	w.Finish(job(1, 1), fsm.Outcome{Status: fsm.Passed})
	if got := s.ReadAll(); !slices.Equal(got, []string{"end 0 passed"}) {
		t.Errorf("final events %q", got)
	}
	w.Nodes["b"].Stream("/api/v1/builds/1/events").WantNext("end 0 passed")
}

// An idle stream sends pings, so that proxies keep the connection open.
func TestIdleStreamsSendPings(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.StreamPing = 10 * time.Millisecond }, "a")
	w.Build()
	s := w.Nodes["a"].Stream("/api/v1/builds/1/events")
	for range 3 {
		s.WaitPing()
	}
}

// When a node stops replicating the Raft log, its state never changes again. Its streams must end, so that clients
// reconnect and are forwarded to the leader.
func TestStreamsEndWhenReplicationStops(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.StreamPing = 10 * time.Millisecond }, "a", "b")
	w.Build("test")
	w.Assign(job(1, 1), "a")
	w.Start(job(1, 1))
	w.Nodes["a"].Logs.Write(t, job(1, 1), 1, "one")
	b := w.Nodes["b"]
	build, builds := b.Stream("/api/v1/builds/1/events"), b.Stream("/api/v1/builds/events")
	log := b.Stream("/api/v1/jobs/1.1/logs/stream")
	build.WantNext("build 0 running")
	log.WantNext("status 1 running")
	log.WantNext("line 1 one")
	b.StopReplicating()
	w.Finish(job(1, 1), fsm.Outcome{Status: fsm.Passed})
	for name, s := range map[string]*apitest.Events{"a build": build, "all builds": builds, "a log": log} {
		if got := s.ReadAll(); len(got) > 0 {
			t.Errorf("the stream of %s continued with %q", name, got)
		}
	}
	b.Stream("/api/v1/builds/1/events").WantNext("end 0 passed")
}
