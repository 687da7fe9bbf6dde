package main

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// TestOthers: who is given copies, and for whom a node with a hanging disk gives up its jobs.
func TestOthers(t *testing.T) {
	for name, c := range map[string]struct {
		other  cluster.Member
		copies []fsm.NodeID
		jobs   bool
	}{
		"sound":    {cluster.Member{ID: "b", State: cluster.Alive}, []fsm.NodeID{"b"}, true},
		"no voter": {cluster.Member{ID: "b", State: cluster.Alive, Role: cluster.RoleNoVoter}, []fsm.NodeID{"b"}, true},
		"witness":  {cluster.Member{ID: "b", State: cluster.Alive, Role: cluster.RoleVoterOnly}, []fsm.NodeID{"b"}, false},
		"hanging":  {cluster.Member{ID: "b", State: cluster.Alive, Load: cluster.Load{Hangs: true}}, nil, false},
		"gone":     {cluster.Member{ID: "b", State: cluster.Left}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			o := othersAmong([]cluster.Member{{ID: "a", State: cluster.Alive}, c.other}, "a")
			if got := o.ids(); !slices.Equal(got, c.copies) {
				t.Errorf("copies go to %v, want %v", got, c.copies)
			}
			if got := o.runJobs(); got != c.jobs {
				t.Errorf("others run jobs: %v, want %v", got, c.jobs)
			}
		})
	}
}
