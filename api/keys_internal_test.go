package api

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestKeyRotationPlan(t *testing.T) {
	current, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}})
	a, b := Node{ID: "a", Alive: true, Version: "2"}, Node{ID: "b", Alive: true, Version: "2"}
	older, offline := Node{ID: "c", Alive: true, Version: "1"}, Node{ID: "c", Version: "1"}
	for name, test := range map[string]struct {
		state       *fsm.State
		nodes       []Node
		aliveVoters int
		refusal     string
	}{
		"one node offline":    {current, []Node{a, b, offline}, 2, ""},
		"no quorum":           {current, []Node{a, offline}, 1, "majority"},
		"mixed versions":      {current, []Node{a, b, older}, 3, "rolling upgrade"},
		"older state version": {fsm.New(), []Node{a, b}, 2, "rolling upgrade"},
	} {
		got := keyRotationRefusal(test.state, test.nodes, Health{Voters: 3, AliveVoters: test.aliveVoters})
		if !strings.Contains(got, test.refusal) || (got == "") != (test.refusal == "") {
			t.Errorf("%s: refusal %q, want %q", name, got, test.refusal)
		}
	}
	if plan := keyRotationPlan(current, []Node{offline, a, b}); len(plan.Nodes) != 2 || len(plan.MustRejoin) != 1 ||
		plan.MustRejoin[0].ID != "c" {
		t.Errorf("plan: %+v", plan)
	}
}
