package fsm

import (
	"errors"
	"strings"
	"testing"
)

func TestHeldJobBeyondTheRecordedAncestorsNeedsARollback(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	head := strings.Repeat("a", MaxAncestors+10)
	old := env.push("v1", "aa", deploysManually)
	hotfix := env.push("v2", head[:MaxAncestors]+"b", deploysManually)
	env.deploy("v3", head)

	approve := func(id JobID) Command { return Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}} }
	_, results := Apply(env.State, env.Index()+1, 1, []Command{approve(old)})
	if !errors.Is(results[0].Err, ErrRollback) {
		t.Errorf("the approval of the old tag returns %v", results[0].Err)
	}
	env.must(approve(hotfix))
}
