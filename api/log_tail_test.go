package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// Streams join while a log grows faster than the tail can buffer. Each must get every line once, in order.
func TestConcurrentLogStreams(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := job(w.Build("test"), 1)
	w.Assign(id, "b")
	w.Start(id)
	const rounds, burst = 2, 80
	long := strings.Repeat("x", 20_000)
	w.Nodes["b"].Logs.Write(t, id, 1, "begun")
	var all []*apitest.Events
	for round := range rounds {
		for _, node := range []fsm.NodeID{"a", "b"} {
			s := w.Nodes[node].Stream("/api/v1/jobs/1.1/logs/stream")
			s.WantNext("status 1 running")
			s.WantNext("line 1 begun")
			all = append(all, s)
		}
		for n := range burst {
			w.Nodes["b"].Logs.Write(t, id, 1, fmt.Sprintf("%d %s", round*burst+n, long))
		}
	}
	w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 99})
	for i, s := range all {
		next := 0
		for e := s.Next(); e.Name != "end"; e = s.Next() {
			if e.Name != "line" {
				continue
			}
			if text := e.Summary(t); !strings.HasPrefix(text, fmt.Sprintf("line 1 %d x", next)) {
				t.Fatalf("stream %d: line %d is %.20q", i, next, text)
			}
			next++
		}
		if next != rounds*burst {
			t.Errorf("stream %d got %d lines, want %d", i, next, rounds*burst)
		}
	}
}
