package api_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

const recordSize = 31 // of a line with three letters

// finishedLog returns a world in which job 1.1 has passed on node b. Node c has a replica of its log.
func finishedLog(t *testing.T, oneCopy bool) *apitest.World {
	t.Helper()
	return finishedWith(t, fsm.Outcome{Status: fsm.Passed, LogBytes: 2 * recordSize, LogOneCopy: oneCopy})
}

// finishedWith is like finishedLog, with the given outcome.
func finishedWith(t *testing.T, o fsm.Outcome) *apitest.World {
	t.Helper()
	w := newWorld(t, func(c *api.Config) { c.HoldForLog = time.Millisecond }, "a", "b", "c")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	w.Nodes["b"].Logs.Write(t, id, 1, "one", "two")
	w.Nodes["c"].Logs.Write(t, id, 1, "one", "two")
	w.Finish(id, o)
	return w
}

// editLog changes a node's copy of the log of job 1.1.
func editLog(t *testing.T, n *apitest.Node, edit func([]byte) []byte) {
	t.Helper()
	path := n.Logs.Path(job(1, 1), 1)
	log, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, edit(log), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func firstHalf(log []byte) []byte { return log[:len(log)/2] }

func withoutLastNewline(log []byte) []byte { return append(log[:len(log)-1], 'o') }

func TestIncompleteLogSaysSoInEveryFormat(t *testing.T) {
	for name, tt := range map[string]struct {
		damage func(*testing.T, *apitest.World)
		says   string
		hole   bool

		unwritten int64
	}{
		"full disk": {says: "lacks 40 bytes, because the disk", unwritten: 40, damage: func(*testing.T, *apitest.World) {}},
		"full disk, sealed": {says: "lacks 40 bytes, because the disk", unwritten: 40, damage: func(t *testing.T, w *apitest.World) {
			seal(w, job(1, 1), 1, w.Nodes["b"], w.Nodes["c"])
		}},
		"full disk, partial last record": {says: "lacks 40 bytes, because the disk", unwritten: 40, damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["b"], withoutLastNewline)
			editLog(t, w.Nodes["c"], withoutLastNewline)
		}},
		"full disk, short replica": {says: "lacks 40 bytes, because the disk", unwritten: 40, damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["c"], firstHalf)
			w.Nodes["b"].Down = true
		}},
		"short replica": {says: "the last 31 bytes", damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["c"], firstHalf)
			w.Nodes["b"].Down = true
		}},
		"short sealed replica": {says: "lacks 31 bytes", damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["c"], firstHalf)
			seal(w, job(1, 1), 1, w.Nodes["c"], w.Nodes["c"])
			w.Nodes["b"].Down = true
		}},
		"short original and replica": {says: "lacks 31 bytes", damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["b"], firstHalf)
			editLog(t, w.Nodes["c"], firstHalf)
		}},
		"hole in the replica": {says: "31 bytes are missing here", hole: true, damage: func(t *testing.T, w *apitest.World) {
			editLog(t, w.Nodes["c"], func(log []byte) []byte { return bytes.Replace(log, []byte("two"), make([]byte, 3), 1) })
			w.Nodes["b"].Down = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := finishedWith(t, fsm.Outcome{Status: fsm.Passed, LogBytes: 2 * recordSize, LogUnwritten: tt.unwritten})
			tt.damage(t, w)
			const logs = "/api/v1/jobs/1.1/logs"
			paths := []string{logs, logs + "?format=ndjson", logs + "/stream", logs + "/stream?format=html", "/jobs/1.1/log"}
			if !tt.hole { // the notice of a hole is a line of the log, which the search covers
				paths = append(paths, logs+"/search?q=two", logs+"?offset=31")
			}
			for _, path := range paths {
				body := w.Nodes["a"].Call("GET", path, "").Want(200).Body
				if !strings.Contains(body, tt.says) || strings.Contains(body, "\x00") || strings.Contains(body, `\u0000`) {
					t.Errorf("%s has zeros, or does not say %q: %q", path, tt.says, body)
				}
			}
		})
	}
}

// No result records the length of a lost attempt's log, so only the attempt's node can tell that it is complete.
func TestLogOfALostAttemptMayLackItsEnd(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	id, owner, other := job(w.Build("test"), 1), w.Nodes["b"], w.Nodes["c"]
	w.Assign(id, "b")
	w.Start(id)
	owner.Logs.Write(t, id, 1, "one")
	other.Logs.Write(t, id, 1, "one")
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "gone"}})
	check := func(when string, want bool) {
		t.Helper()
		const logs = "/api/v1/jobs/1.1/logs"
		for _, path := range []string{
			logs + "?", logs + "?format=ndjson&", logs + "?offset=31&", logs + "/stream?", logs + "/search?q=one&", "/jobs/1.1/log?",
		} {
			resp := w.Nodes["a"].Call("GET", path+"attempt=1", "").Want(200)
			if strings.Contains(resp.Body, "may be missing") != want {
				t.Errorf("%s: %s should have the notice: %t; got %q", when, path, want, resp.Body)
			}
			if missing := resp.Header.Get(api.HeaderMissing); missing != "" { // the client would return an error
				t.Errorf("%s: %s has the header %q", when, path, missing)
			}
		}
	}
	check("read from its node", false)
	owner.Down = true
	check("read from the replica", true)
	seal(w, id, 1, other, other)
	check("sealed from the replica", true)
	owner.Down = false
	seal(w, id, 1, owner, owner)
	check("sealed by its node", false)
}

// A node that was cut off may never have received its attempt. If it is lost later, no retry of the read can succeed.
func TestLostAttemptThatNeverStartedHasAReadableLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: w.Ref(id), Message: "gone"}})
	w.Nodes["b"].Down, w.Nodes["b"].Unreachable = true, true
	if resp := w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs?attempt=1", "").Want(200); !strings.Contains(resp.Body, "may be missing") {
		t.Errorf("the log has no notice: %q", resp.Body)
	}
}

func TestShortOriginalIsCompletedFromTheReplica(t *testing.T) {
	w := finishedLog(t, false)
	editLog(t, w.Nodes["b"], firstHalf)
	if resp := w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs", "").Want(200); resp.Body != "one\ntwo\n" {
		t.Errorf("got %q", resp.Body)
	}
}

func TestZerosThatAJobPrintedAreNoHole(t *testing.T) {
	w := finishedLog(t, false)
	editLog(t, w.Nodes["b"], func(log []byte) []byte { return bytes.Replace(log, []byte("two"), []byte("t\x00o"), 1) })
	for range 2 {
		if resp := w.Nodes["a"].Call("GET", "/api/v1/jobs/1.1/logs", "").Want(200); resp.Body != "one\nt\x00o\n" {
			t.Errorf("got %q", resp.Body)
		}
		seal(w, job(1, 1), 1, w.Nodes["b"], w.Nodes["c"])
	}
}

func TestLogWithOneCopyIsShownUntilItHasTwo(t *testing.T) {
	w := finishedLog(t, true)
	check := func(when string, want bool) {
		t.Helper()
		for path, text := range map[string]string{
			"/api/v1/builds/1": `"log_one_copy":true`, "/api/v1/status": "1 job (1.1)",
			"/builds/1": "log has one copy", "/jobs/1.1/log": "log has one copy",
		} {
			if body := w.Nodes["a"].Call("GET", path, "").Want(200).Body; strings.Contains(body, text) != want {
				t.Errorf("%s: %s should contain %q: %t", when, path, text, want)
			}
		}
	}
	check("before sealing", true)
	b := seal(w, job(1, 1), 1, w.Nodes["b"], w.Nodes["b"])
	check(fmt.Sprintf("held by %v", b.Holders), true)
	w.Must(fsm.Command{RehomeBlob: &fsm.SetBlobHolders{
		Ref: fsm.BlobRef{Kind: fsm.BlobLog, Job: job(1, 1), N: 1}, Digest: b.Digest, Holders: []fsm.NodeID{"b", "c"},
	}})
	check("held by two nodes", false)
}
