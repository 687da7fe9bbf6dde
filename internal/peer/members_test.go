package peer_test

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

// Available members receive replicas. A node with a hung disk gives up its jobs only if an available member can run
// them.
func TestAvailableMembers(t *testing.T) {
	for name, c := range map[string]struct {
		other peer.Member
		ids   []fsm.NodeID
		jobs  bool
	}{
		"healthy":   {peer.Member{ID: "b", Alive: true}, []fsm.NodeID{"b"}, true},
		"witness":   {peer.Member{ID: "b", Alive: true, Witness: true}, []fsm.NodeID{"b"}, false},
		"hung disk": {peer.Member{ID: "b", Alive: true, Hangs: true}, nil, false},
		"left":      {peer.Member{ID: "b", Left: true}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			client := (&peertest.Cluster{Nodes: []peer.Member{{ID: "a", Alive: true}, c.other}}).Client(t)
			if got := client.Available(); !slices.Equal(got, c.ids) {
				t.Errorf("Available() = %v, want %v", got, c.ids)
			}
			if got := client.AnyRunsJobs(); got != c.jobs {
				t.Errorf("AnyRunsJobs() = %v, want %v", got, c.jobs)
			}
		})
	}
}
