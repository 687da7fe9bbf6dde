package runner

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// addEngineHint extends the message of a job without an engine, if a step with a docker command has failed. The
// supervisor does that for the steps with "run" or "uses".
func (r *Runner) addEngineHint(o *fsm.Outcome, w *link.Work) {
	rule := grant.WithheldEngine(w.Notices)
	if rule == "" && !w.Engine && r.cfg.Node.Executor != "process" { // a process can use the host's engine
		rule = "start narwhal with `--allow engine`, and in a cluster grant the repository the capability engine"
	}
	if rule == "" || o.Cause != fsm.CauseFailure {
		return
	}

	failedWithDocker := func(step pipeline.Step) bool {
		failed := func(s fsm.StepResult) bool { return s.Name == step.Name && s.Cause == fsm.CauseFailure && !s.Allowed }
		return slices.ContainsFunc(o.Steps, failed) && workflow.NeedsPrivateEngine(w.Spec, &step)
	}
	if slices.ContainsFunc(w.Spec.Steps, failedWithDocker) {
		o.Message = appendMessage(o.Message, "docker needs an engine, and the job has none: "+rule)
	}
}
