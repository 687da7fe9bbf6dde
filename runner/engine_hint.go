package runner

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// addEngineHint extends the message of a job that is granted a private engine and had none, if a step with a docker
// command has failed. The supervisor does that for the steps with "run" or "uses".
func addEngineHint(o *fsm.Outcome, w *link.Work) {
	rule := grant.WithheldEngine(w.Notices)
	if rule == "" || o.Cause != fsm.CauseFailure {
		return
	}

	failedWithDocker := func(step pipeline.Step) bool {
		failed := func(r fsm.StepResult) bool { return r.Name == step.Name && r.Cause == fsm.CauseFailure && !r.Allowed }
		return slices.ContainsFunc(o.Steps, failed) && workflow.NeedsPrivateEngine(w.Spec, &step)
	}
	if slices.ContainsFunc(w.Spec.Steps, failedWithDocker) {
		o.Message = appendMessage(o.Message, "docker needs an engine, and the job has none: "+rule)
	}
}
