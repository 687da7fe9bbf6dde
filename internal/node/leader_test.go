package node

import (
	"testing"

	"github.com/codepr/narwhal/cluster"
)

// The leader of a new generation can add a running node as a non-voter before it raises the epoch. If it then kept the
// old state version, it would hold no deployments.
func TestVersionIsRaisedWithEpoch(t *testing.T) {
	leader := cluster.ServerStats{ID: "a", Voter: true}
	for _, tt := range []struct {
		name       string
		generation uint64
		servers    []cluster.ServerStats
		want       bool
	}{
		{"a recovered node is alone", 2, []cluster.ServerStats{leader}, true},
		{"a non-voter has joined", 2, []cluster.ServerStats{leader, {ID: "b"}}, true},
		{"the quorum needs another node", 2, []cluster.ServerStats{leader, {ID: "b", Voter: true}}, false},
		{"the cluster is new", 1, []cluster.ServerStats{leader}, false},
	} {
		stats := cluster.Stats{NodeID: leader.ID, Generation: tt.generation, Servers: tt.servers}
		if got := raisesVersionWithEpoch(stats); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
