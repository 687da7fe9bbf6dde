package remote

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/peertest"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestLastChunkGoesToAnotherNode(t *testing.T) {
	t.Run("error", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testLastChunk(t, false) }) })
	t.Run("no response", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testLastChunk(t, true) }) })
}

// testLastChunk syncs a log whose first line is on n1, which fails. n2 must get the whole log before Sync gives up.
func testLastChunk(t *testing.T, silent bool) {
	const first, whole = "first\n", "first\nlast\n"
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, []byte(whole), 0o600); err != nil {
		t.Fatal(err)
	}
	n1 := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if silent {
			<-t.Context().Done()
		}
		w.WriteHeader(http.StatusInternalServerError)
	})
	n2, stored, synced := http.NewServeMux(), "", false
	tunnel.LogCall.Handle(n2, func(_ context.Context, chunk tunnel.LogChunk) (tunnel.LogPosition, error) {
		if chunk.Offset == int64(len(stored)) {
			stored, synced = stored+string(chunk.Data), chunk.Last
		}
		return tunnel.LogPosition{Node: "n2", Size: int64(len(stored))}, nil
	})
	c := &Client{cfg: ClientConfig{URLs: []string{"n1", "n2"}}, preferred: "n1"}
	nodes := map[fsm.NodeID]http.Handler{"n1": n1, "n2": n2}
	nodes[tunnel.AnyNode] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		nodes[fsm.NodeID(c.urls()[0])].ServeHTTP(w, r) // a new tunnel ends at the first URL
	})
	c.peers = (&peertest.Cluster{Handlers: nodes}).Client(t)

	log := &sentLog{
		ref: fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}, path: path, sending: make(chan struct{}, 1),
		at: tunnel.LogPosition{Node: "n1", Size: int64(len(first))}, synced: -1,
	}
	s := &logSender{c: c, limit: 1 << 20, logs: map[fsm.AttemptRef]*sentLog{log.ref: log}}
	if err := s.Sync(t.Context(), log.ref, path, 0); err != nil {
		t.Fatal(err)
	}
	if stored != whole || !synced {
		t.Errorf("n2 has %q, and synced is %t; want %q and true", stored, synced, whole)
	}
}
