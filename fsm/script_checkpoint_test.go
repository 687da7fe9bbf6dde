package fsm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// checkpoint returns the checkpoint of an attempt after the step with the given index.
func (env *scriptEnv) checkpoint(ref AttemptRef, step string) Checkpoint {
	i, err := strconv.Atoi(step)
	env.check(err)
	blob := Blob{Digest: fmt.Sprintf("%s/%d", ref, i), Holders: []NodeID{"n1", "n2"}}
	return Checkpoint{Step: i, Attempt: ref, Blob: blob, Key: []byte("key")}
}

// checkpoints parses the option checkpoints=STEP/… of the command finish.
func (env *scriptEnv) checkpoints(ref AttemptRef, opt lineOptions) (all []Checkpoint) {
	for _, step := range strings.FieldsFunc(opt["checkpoints"], func(c rune) bool { return c == '/' }) {
		all = append(all, env.checkpoint(ref, step))
	}
	return all
}

func checkpointsOf(j *Job) (text string) {
	if j.FromStep != 0 {
		text = fmt.Sprintf(" from step %d", j.FromStep)
	}
	for _, c := range j.Checkpoints {
		text += " checkpoint " + c.Blob.Digest
	}
	return text
}

func TestCheckpointsNeedTheirStateVersion(t *testing.T) {
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{
		Name: "build", OnNodeLoss: pipeline.NodeLossResume, Steps: []pipeline.Step{{Checkpoint: true}, {}},
	}}}
	if err := CheckPlanVersion(plan, stateversion.Reuse-1); err == nil || !strings.Contains(err.Error(), "checkpoint") {
		t.Errorf("a cluster with older nodes: got %v, want an error that names the key", err)
	}
	for name, c := range map[string]Command{
		"plan":       {FinishAttempt: &FinishAttempt{Outcome: Outcome{Plan: plan}}},
		"checkpoint": {SaveCheckpoint: &SaveCheckpoint{}},
		"retry":      {AddBuild: &AddBuild{RetryJob: 1, FromStep: 1}},
	} {
		if got := MinStateVersion(c); got != stateversion.Reuse {
			t.Errorf("%s: needs state version %d, want %d", name, got, stateversion.Reuse)
		}
	}
}

// A retry from a checkpoint would otherwise run the steps that the rejection has prevented.
func TestCheckpointAfterRejectedStep(t *testing.T) {
	for _, allowFailure := range []bool{false, true} {
		gate := pipeline.Step{Name: "gate", When: pipeline.When{Manual: true}, AllowFailure: allowFailure, Checkpoint: true}
		j := Job{Spec: &pipeline.Job{Steps: []pipeline.Step{gate, {Name: "deploy"}}}}
		a := Attempt{N: 1, Decisions: []StepDecision{{Step: "gate", Approve: false}}}
		err := j.addCheckpoint(&a, Checkpoint{Attempt: j.Ref(a), Blob: Blob{Digest: "digest"}, Key: []byte("key")})
		if accepted := err == nil; accepted != allowFailure {
			t.Errorf("allow_failure %v: got error %v", allowFailure, err)
		}
	}
}
