package fsm

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// The state version decides whether a node loss uses up a retry that is meant for failures, so that nodes of
// different versions agree.
func TestRetryByVersion(t *testing.T) {
	j := &Job{
		Spec:     &pipeline.Job{Retry: &pipeline.Retry{Max: 1, When: []pipeline.Class{pipeline.ClassFailure}}},
		Attempts: []Attempt{{Status: Errored, Cause: CauseNodeLost}, {Status: Failed, Cause: CauseFailure, ExitCode: 1}},
	}
	for version, want := range map[uint]bool{1: false, 2: false, 3: false, 4: true} {
		if _, again := retry(j, &Outcome{Status: Failed, Cause: CauseFailure, ExitCode: 1}, version); again != want {
			t.Errorf("version %d: retried %v, want %v", version, again, want)
		}
	}
}

func TestRetryOfEngineAndPermanentErrors(t *testing.T) {
	onPull := &pipeline.Retry{Max: 1, When: []pipeline.Class{pipeline.ClassImagePull}}
	for name, c := range map[string]struct {
		outcome  Outcome
		retry    *pipeline.Retry
		attempts int
		version  uint
		want     bool
	}{
		"engine":                     {Outcome{Cause: CauseEngine}, nil, 2, 6, true},
		"engine, third time":         {Outcome{Cause: CauseEngine}, nil, 3, 6, false},
		"engine, with retry in file": {Outcome{Cause: CauseEngine}, onPull, 1, 6, true},
		"engine, with older nodes":   {Outcome{Cause: CauseEngine}, nil, 1, 5, false},
		"engine, permanent":          {Outcome{Cause: CauseEngine, Permanent: true}, nil, 1, 6, false},
		"pull, permanent":            {Outcome{Cause: CauseImagePull, Permanent: true}, nil, 1, 6, false},
		"pull, permanent, in policy": {Outcome{Cause: CauseImagePull, Permanent: true}, onPull, 1, 6, true},
	} {
		j := &Job{Spec: &pipeline.Job{Retry: c.retry}}
		for range c.attempts {
			j.Attempts = append(j.Attempts, Attempt{Status: Errored, Cause: c.outcome.Cause})
		}
		if _, again := retry(j, &c.outcome, c.version); again != c.want {
			t.Errorf("%s: retried %t, want %t", name, again, c.want)
		}
	}
}

func TestHasUntriedNode(t *testing.T) {
	gpu := map[string]string{"gpu": "yes"}
	j := &Job{Spec: &pipeline.Job{Labels: gpu}, Attempts: []Attempt{{Node: "a"}}}
	nodes := []*Node{
		{ID: "a", Executor: "docker", Labels: gpu},
		{ID: "b", Executor: "docker"},
		{ID: "c", Executor: "process", Labels: gpu},
		{ID: "d", Executor: "docker", Labels: gpu, Drained: true},
	}
	if hasUntriedNode(j, slices.Values(nodes), true) {
		t.Error("found a node although none of the others can run the job")
	}
	if !hasUntriedNode(j, slices.Values(append(nodes, &Node{ID: "e", Executor: "docker", Labels: gpu})), true) {
		t.Error("did not find node e")
	}
}
