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
	tooOld := Node{ID: "c", Alive: true, Version: "1", StateVersion: fsm.StateVersion - 1}
	if plan := keyRotationPlan(current, []Node{a, tooOld}); len(plan.Nodes) != 1 || len(plan.MustRejoin) != 1 {
		t.Errorf("plan with an outdated node: %+v", plan)
	}
	for name, test := range map[string]struct {
		state       *fsm.State
		nodes       []Node
		aliveVoters int
		refusal     string
	}{
		"one node offline":    {current, []Node{a, b, offline}, 2, ""},
		"one node outdated":   {current, []Node{a, b, tooOld}, 2, ""},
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

func TestOutdatedNodes(t *testing.T) {
	members := []Member{
		{Name: "current", Alive: true, StateVersion: 11}, {Name: "late", Alive: true, StateVersion: 10}, {Name: "off", StateVersion: 5},
	}
	if got := outdatedNodes(members, 11); !strings.Contains(got, "late") || strings.Contains(got, "current") || strings.Contains(got, "off") {
		t.Errorf("at version 11: %q", got)
	}
	if got := outdatedNodes(members, 10); got != "" {
		t.Errorf("during a rolling upgrade: %q", got)
	}
}
