package peer

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// Available members receive replicas. A node with a hung disk gives up its jobs only if an available member can run
// them.
func TestAvailableMembers(t *testing.T) {
	for name, c := range map[string]struct {
		other cluster.Member
		ids   []fsm.NodeID
		jobs  bool
	}{
		"healthy":   {cluster.Member{ID: "b", State: cluster.Alive}, []fsm.NodeID{"b"}, true},
		"non-voter": {cluster.Member{ID: "b", State: cluster.Alive, Role: cluster.RoleNoVoter}, []fsm.NodeID{"b"}, true},
		"witness":   {cluster.Member{ID: "b", State: cluster.Alive, Role: cluster.RoleVoterOnly}, []fsm.NodeID{"b"}, false},
		"hung disk": {cluster.Member{ID: "b", State: cluster.Alive, Load: cluster.Load{Hangs: true}}, nil, false},
		"left":      {cluster.Member{ID: "b", State: cluster.Left}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			available := availableMembers([]cluster.Member{{ID: "a", State: cluster.Alive}, c.other}, "a")
			if got := available.ids(); !slices.Equal(got, c.ids) {
				t.Errorf("ids() = %v, want %v", got, c.ids)
			}
			if got := available.anyRunsJobs(); got != c.jobs {
				t.Errorf("anyRunsJobs() = %v, want %v", got, c.jobs)
			}
		})
	}
}
