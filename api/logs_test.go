package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/joblog"
)

func TestReadLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	id := job(w.Build("test"), 1)
	const path = "/api/v1/jobs/1.1/logs"
	for _, n := range w.Nodes { // a job without a log yet has an empty log, not an error
		if resp := n.Call("GET", path, "").Want(200); resp.Body != "" || resp.Header.Get(api.HeaderNextOffset) != "0" {
			t.Errorf("before placement: %q %v", resp.Body, resp.Header)
		}
	}
	w.Assign(id, "b")
	w.Start(id)
	for _, n := range w.Nodes {
		if resp := n.Call("GET", path, "").Want(200); resp.Body != "" {
			t.Errorf("before the log file exists: %q", resp.Body)
		}
	}
	w.Nodes["b"].Logs.Write(t, id, 1, "one", "ünïcode \x1b[31mred", "three")
	for _, n := range w.Nodes { // the job's node and the others
		resp := n.Call("GET", path, "").Want(200)
		if resp.Body != "one\nünïcode \x1b[31mred\nthree\n" || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
			t.Errorf("at %s: %s %q", n.ID, resp.Header.Get("Content-Type"), resp.Body)
		}
		next := resp.Header.Get(api.HeaderNextOffset)
		if again := n.Call("GET", path+"?offset="+next, "").Want(200); again.Body != "" ||
			again.Header.Get(api.HeaderNextOffset) != next {
			t.Errorf("at %s, from the end: %q", n.ID, again.Body)
		}
		var lines []joblog.Line
		for text := range strings.Lines(n.Call("GET", path+"?format=ndjson", "").Want(200).Body) {
			var l joblog.Line
			if err := json.Unmarshal([]byte(text), &l); err != nil {
				t.Fatal(err)
			}
			lines = append(lines, l)
		}
		if len(lines) != 3 || lines[2].Text != "three" || fmt.Sprint(lines[2].Offset) != next {
			t.Fatalf("at %s: %+v", n.ID, lines)
		}
		for i, want := range []string{"ünïcode \x1b[31mred\nthree\n", "three\n"} {
			if got := n.Call("GET", fmt.Sprintf("%s?offset=%d", path, lines[i].Offset), "").Want(200).Body; got != want {
				t.Errorf("at %s from %d: %q", n.ID, lines[i].Offset, got)
			}
		}
	}
	n := w.Nodes["a"]
	for _, bad := range []string{"offset=-1", "offset=x", "attempt=0", "attempt=x", "format=html"} {
		n.Call("GET", path+"?"+bad, "").WantProblem(422, api.CodeInvalid)
	}
	n.Call("GET", path+"?attempt=2", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/1.7/logs", "").WantProblem(404, api.CodeNotFound)
}

func TestUnavailableLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build("test", "lint")
	n := w.Nodes["a"]
	w.Assign(job(1, 1), "b")
	w.Start(job(1, 1))
	w.Finish(job(1, 1), fsm.Outcome{Status: fsm.Passed, LogBytes: 10})
	if resp := n.Call("GET", "/api/v1/jobs/1.1/logs", "").WantProblem(404, api.CodeNotFound); !strings.Contains(resp.Body,
		"host-b") {
		t.Errorf("the error does not name the node: %s", resp.Body)
	}
	w.Assign(job(1, 2), "b")
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1, By: "t"}})
	w.Finish(job(1, 2), fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled})
	if resp := n.Call("GET", "/api/v1/jobs/1.2/logs", "").Want(200); resp.Body != "" {
		t.Errorf("attempt without output: got %q", resp.Body)
	}
	w.Nodes["b"].Down = true
	if resp := n.Call("GET", "/api/v1/jobs/1.1/logs", "").WantProblem(503,
		api.CodeNodeUnreachable); !strings.Contains(resp.Body, "host-b") {
		t.Errorf("the error does not name the node: %s", resp.Body)
	}
}

// A removed node never returns, so the response must not ask clients to retry.
func TestLogOfRemovedNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Build("finished", "never-started", "half-copied")
	for _, seq := range []uint32{1, 3} {
		w.Assign(job(1, seq), "b")
		w.Start(job(1, seq))
		w.Finish(job(1, seq), fsm.Outcome{Status: fsm.Passed, LogBytes: 1000})
	}
	w.Assign(job(1, 2), "b")
	n := w.Nodes["a"]
	n.Logs.Write(t, job(1, 3), 1, "one")
	w.Nodes["b"].Down = true
	w.Must(fsm.Command{RemoveDeadNode: &fsm.RemoveDeadNode{Node: "b", By: "t"}})

	n.Call("GET", "/api/v1/jobs/1.1/logs", "").WantProblem(404, api.CodeNotFound)
	if resp := n.Call("GET", "/api/v1/jobs/1.2/logs?attempt=1", "").Want(200); resp.Body != "" {
		t.Errorf("attempt that never started: got %q", resp.Body)
	}
	resp := n.Call("GET", "/api/v1/jobs/1.3/logs", "").Want(200)
	if missing := resp.Header.Get(api.HeaderMissing); resp.Body != "one\n"+missing+"\n" ||
		!strings.Contains(missing, "removed") {
		t.Errorf("body %q, missing header %q", resp.Body, missing)
	}
}

// A log that is longer than the response buffer reports its next offset in a trailer.
func TestLongLog(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	var text []string
	for i := range 3000 {
		text = append(text, strconv.Itoa(i)+strings.Repeat(" and so on", 50))
	}
	w.Nodes["b"].Logs.Write(t, id, 1, text...)
	want := strings.Join(text, "\n") + "\n"
	for _, n := range w.Nodes {
		resp := n.Call("GET", "/api/v1/jobs/1.1/logs", "").Want(200)
		if resp.Body != want {
			t.Errorf("at %s: %d bytes, want %d", n.ID, len(resp.Body), len(want))
		}
		next := resp.Trailer.Get(api.HeaderNextOffset)
		if next == "" || resp.Header.Get(api.HeaderNextOffset) != "" {
			t.Errorf("at %s: trailer %v, header %v", n.ID, resp.Trailer, resp.Header)
		}
		if again := n.Call("GET", "/api/v1/jobs/1.1/logs?offset="+next, ""); again.Body != "" {
			t.Errorf("at %s, from the end: %q", n.ID, again.Body)
		}
	}
}

// The node that has the log disconnects in the middle of a line. The client must get neither an apparently complete
// log nor an internal error.
func TestTruncatedLog(t *testing.T) {
	for name, size := range map[string]int{"before the response header": 10, "after the response header": 3 << 20} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil, "a", "b")
			id := job(w.Build("test"), 1)
			w.Assign(id, "b")
			w.Start(id)
			line := `{"time":"2026-11-24T09:00:00Z","step":0,"text":"` + strings.Repeat("x", 1000) + `","offset":9}` + "\n"
			replaceNodeHandler(w.Nodes["b"], http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				for range size/len(line) + 1 {
					_, _ = w.Write([]byte(line))
				}
				_, _ = w.Write([]byte(line[:len(line)/2]))
				_ = http.NewResponseController(w).Flush()
				panic(http.ErrAbortHandler)
			}))
			req, err := http.NewRequestWithContext(t.Context(), "GET", w.Nodes["a"].Public.URL+"/api/v1/jobs/1.1/logs", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+w.Nodes["a"].Auth.Token())
			resp, err := apitest.Client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			var p api.Problem
			if size < 1000 {
				if err := json.NewDecoder(resp.Body).Decode(&p); err != nil || resp.StatusCode != 503 ||
					p.Code != api.CodeNodeUnreachable {
					t.Errorf("got %s %+v, error %v", resp.Status, p, err)
				}
			} else if n, err := resp.Body.Read(make([]byte, 16)); err != nil || n == 0 {
				t.Errorf("got %s with an empty body: %v", resp.Status, err)
			} else if err := discardBody(resp); err == nil {
				t.Error("the truncated response ended without an error")
			}
		})
	}
}
