package api_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/joblog"
)

// seal seals the log of attempt n, which is on node from, and stores the blob on node to.
func seal(w *apitest.World, id fsm.JobID, n int, from, to *apitest.Node) fsm.Blob {
	w.T.Helper()
	sealer, err := joblog.NewSealer()
	if err != nil {
		w.T.Fatal(err)
	}
	var buf bytes.Buffer
	size, err := sealer.Seal(&buf, from.Logs.Path(id, n))
	if err != nil {
		w.T.Fatal(err)
	}
	digest, packed, err := to.Blobs.Put(w.T.Context(), &buf, 1<<20)
	if err != nil {
		w.T.Fatal(err)
	}
	b := fsm.Blob{Digest: digest, Size: packed, Holders: []fsm.NodeID{to.ID}}
	j, _ := w.Nodes["a"].State().Job(id)
	w.Must(fsm.Command{SealLog: &fsm.SealLog{Ref: j.Ref(j.Attempts[n-1]), Bytes: size, Log: b}})
	return b
}

// The log of a dead node is read from a replica or from the sealed blob.
func TestLogOfADeadNode(t *testing.T) {
	for name, down := range map[string]func(*apitest.Node){
		"down in gossip":                  func(n *apitest.Node) { n.Down = true },
		"unreachable but alive in gossip": func(n *apitest.Node) { n.Unreachable = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil, "a", "b", "c", "d")
			id := job(w.Build("test"), 1)
			w.Assign(id, "b")
			w.Start(id)
			w.Nodes["b"].Logs.Write(t, id, 1, "one", "two", "three")
			w.Nodes["d"].Logs.Write(t, id, 1, "one", "two") // this replica is behind
			down(w.Nodes["b"])
			const path = "/api/v1/jobs/1.1/logs"
			for _, at := range []string{"a", "c", "d"} {
				if resp := w.Nodes[fsm.NodeID(at)].Call("GET", path, "").Want(200); resp.Body != "one\ntwo\n" {
					t.Errorf("at %s, from the replica: %q", at, resp.Body)
				}
			}
			w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 95})
			seal(w, id, 1, w.Nodes["b"], w.Nodes["c"])
			for _, at := range []string{"a", "c", "d"} {
				if resp := w.Nodes[fsm.NodeID(at)].Call("GET", path, "").Want(200); resp.Body != "one\ntwo\nthree\n" {
					t.Errorf("at %s, sealed: %q", at, resp.Body)
				}
			}
			w.Nodes["c"].Down = true // the sealed blob is unavailable, so fall back to the replica
			if resp := w.Nodes["a"].Call("GET", path, "").Want(200); !strings.HasPrefix(resp.Body, "one\ntwo\nthe last 33 bytes") {
				t.Errorf("without the holder of the sealed log: %q", resp.Body)
			}
		})
	}
}

// The newest replica can be on any node, because the replication target changes when a node joins or is briefly
// unreachable.
func TestNewestReplicaIsRead(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c", "d", "e", "f", "g", "h")
	w.Nodes["b"].Down = true
	for i, newest := range []fsm.NodeID{"c", "d", "e", "f", "g", "h"} {
		id := job(w.Build("test"), 1)
		w.Assign(id, "b")
		w.Start(id)
		for _, at := range []fsm.NodeID{"c", "f", "h"} {
			if at != newest {
				w.Nodes[at].Logs.Write(t, id, 1, "one") // older replicas
			}
		}
		w.Nodes[newest].Logs.Write(t, id, 1, "one", "two")
		if resp := w.Nodes["a"].Call("GET", fmt.Sprintf("/api/v1/jobs/%d.1/logs", i+1), "").Want(200); resp.Body != "one\ntwo\n" {
			t.Errorf("with the newest replica on %s: %q", newest, resp.Body)
		}
	}
}

func TestUnreachableSealedLogIsNotReportedAsGone(t *testing.T) {
	w, id := finishedLog(t, false), job(1, 1)
	seal(w, id, 1, w.Nodes["b"], w.Nodes["c"])
	if err := os.Remove(w.Nodes["b"].Logs.Path(id, 1)); err != nil {
		t.Fatal(err)
	}
	w.Nodes["c"].Down = true
	w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs", "").Want(503)
}

func TestMissingLogErrorStatesRetention(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.LogsKept = ": nodes keep logs for 30 days" }, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 10})
	if resp := w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs", "").WantProblem(404,
		api.CodeNotFound); !strings.Contains(resp.Body, "30 days") {
		t.Errorf("the error does not state the retention: %s", resp.Body)
	}
	if page := w.Nodes["a"].Call("GET", "/jobs/1.1/log", "").Want(200); !strings.Contains(page.Body,
		"nodes keep logs for 30 days") {
		t.Errorf("the page does not state the retention: %s", page.Body)
	}
}

// When the node of a job dies, a stream continues from a replica and then with the next attempt. No line may be lost
// or repeated.
func TestFollowFailsOverToAReplica(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	w.Nodes["b"].Logs.Write(t, id, 1, "one")
	s := w.Nodes["a"].Stream("/api/v1/jobs/1.1/logs/stream")
	s.WantNext("status 1 running")
	s.WantNext("line 1 one")
	w.Nodes["b"].Disconnect()
	w.Nodes["c"].Logs.Write(t, id, 1, "one", "two")
	if e := s.Next().Summary(t); e != "line 1 two" {
		if e != "problem "+api.CodeNodeUnreachable { // the stream looked before the replica existed
			t.Fatalf("event %q", e)
		}
		s.WantNext("line 1 two")
	}
	w.Nodes["c"].Logs.Write(t, id, 1, "three")
	s.WantNext("line 1 three")
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "gone"}})
	s.WantNext("status 1 errored")
	s.WantNext("problem " + api.CodeNodeUnreachable) // the end may be missing
	s.WantNext("status 0 queued")
	w.Assign(id, "a")
	w.Start(id)
	w.Nodes["a"].Logs.Write(t, id, 2, "again")
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 9})
	got := s.ReadAll()
	if got[len(got)-1] != "end 2 passed" || !slices.Contains(got, "line 2 again") {
		t.Errorf("remaining events %q", got)
	}
}

// A replica can lack the last second of a log. A stream waits for the rest and reports a problem if it does not
// arrive. A plain read reports the missing part immediately.
func TestEndOfALogOnADeadNode(t *testing.T) {
	for name, arrives := range map[string]bool{"rest arrives": true, "rest never arrives": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *api.Config) {
				if c.HoldForLog = time.Minute; !arrives {
					c.HoldForLog = time.Millisecond
				}
			}, "a", "b", "c")
			id := job(w.Build("test"), 1)
			w.Assign(id, "b")
			w.Start(id)
			w.Nodes["b"].Logs.Write(t, id, 1, "one", "two")
			w.Nodes["c"].Logs.Write(t, id, 1, "one")
			info, err := os.Stat(w.Nodes["b"].Logs.Path(id, 1))
			if err != nil {
				t.Fatal(err)
			}
			w.Nodes["b"].Down = true
			w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: info.Size()})
			resp := w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs", "").Want(200)
			if missing := resp.Header.Get(api.HeaderMissing); resp.Body != "one\n"+missing+"\n" ||
				!strings.Contains(missing, fmt.Sprintf("the last %d bytes", info.Size()/2)) {
				t.Errorf("body %q, missing header %q", resp.Body, missing)
			}
			s := w.Nodes["a"].Stream("/api/v1/jobs/1.1/logs/stream")
			s.WantNext("status 1 passed")
			s.WantNext("line 1 one")
			if arrives {
				w.Nodes["c"].Logs.Write(t, id, 1, "two")
				s.WantNext("line 1 two")
			} else {
				s.WantNext("problem " + api.CodeNodeUnreachable)
			}
			s.WantNext("end 1 passed")
		})
	}
}
