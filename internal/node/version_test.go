package node

import (
	"testing"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// The oldest node limits the state version. A node that has not been seen since a restart is assumed to support the
// state's current version.
func TestCommonStateVersion(t *testing.T) {
	member := func(id string, state uint32) cluster.Member {
		return cluster.Member{ID: id, State: cluster.Alive, Offer: cluster.NodeInfo{State: state}}
	}
	for _, tt := range []struct {
		name    string
		members []cluster.Member
		current uint
		want    uint
	}{
		{"all nodes are up to date", []cluster.Member{member("a", fsm.StateVersion), member("b", fsm.StateVersion)}, 1, fsm.StateVersion},
		{"one node is older", []cluster.Member{member("a", fsm.StateVersion), member("b", 2)}, 1, 2},
		{"one node is older than the state version", []cluster.Member{member("a", fsm.StateVersion), member("b", 2)}, 3, fsm.StateVersion},
		{"one node is outdated and one is older", []cluster.Member{member("a", 4), member("b", 2)}, 3, 4},
		{"a node without the log is outdated", []cluster.Member{member("a", 5), member("b", 5), member("c", 2)}, 5, 5},
		{"a node without the log is older", []cluster.Member{member("a", 5), member("b", 5), member("c", 2)}, 2, 2},
		{"one node has not been seen", []cluster.Member{member("a", fsm.StateVersion)}, 0, 1},
		{"one node has not been seen since the state version was raised", []cluster.Member{member("a", fsm.StateVersion)}, 3, 3},
	} {
		if got, node := commonStateVersion(tt.members, map[string]bool{"a": true, "b": true}, tt.current); got != tt.want {
			t.Errorf("%s: got %d (limited by %s), want %d", tt.name, got, node, tt.want)
		}
	}
}
