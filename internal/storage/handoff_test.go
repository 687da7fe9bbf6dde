package storage

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

func TestHandOffReplacesACorruptLastCopy(t *testing.T) {
	leaving, staying := newServerFixture(t), newServerFixture(t)
	staying.Storage.dir = staying.dir

	cluster := &peertest.Cluster{
		Nodes:    []peer.Member{{ID: "a", Alive: true}, {ID: "b", Alive: true}},
		Handlers: map[fsm.NodeID]http.Handler{"b": staying.mux},
	}
	leaving.deps.Peers = cluster.Client(t)
	leaving.Segments.peers = leaving.deps.Peers
	leaving.limiter = newLimiter(1 << 30)

	var digest string
	for _, node := range []*serverFixture{leaving, staying} {
		var err error
		if digest, _, err = node.Segments.Put(t.Context(), strings.NewReader("good"), 100); err != nil {
			t.Fatal(err)
		}
	}

	path, err := staying.Segments.Path(t.Context(), fsm.Blob{Digest: digest})
	if err == nil {
		err = os.Chmod(path, 0o600)
	}
	if err == nil {
		err = os.WriteFile(path, []byte("goof"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	if lost, err := leaving.HandOff(t.Context(), false, func(api.LeaveProgress) {}); lost != 0 || err != nil {
		t.Fatalf("lost %d files: %v", lost, err)
	}
	if err := staying.Segments.Verify(t.Context(), digest, -1); err != nil {
		t.Error(err)
	}
}
