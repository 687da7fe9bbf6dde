package gitlab

// This file converts the keys and variables that depend on how a job's script has ended.

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// mainStep is the name of the step that has "before_script" and "script". It is also its ID, if it needs one.
const mainStep = "script"

// allowExitCodes lets the last step fail, and adds one that fails unless the exit code is allowed.
func (j *job) allowExitCodes() {
	script := j.out.Steps[len(j.out.Steps)-1]
	if j.exitCodes == nil || script.Commands == nil {
		return
	}
	script.ID, script.AllowFailure = mainStep, "true"
	codes, _ := json.Marshal(j.exitCodes) // numbers cannot fail
	check := j.out.AddStep("check the exit code")
	check.If = fmt.Sprintf("steps.script.outcome != 'success' && !contains(fromJSON('%s'), steps.script.exit_code)", codes)
	check.Env.Set("CODE", draft.Expression("steps.script.exit_code > 0 && steps.script.exit_code || 1"))
	check.Commands = []draft.Text{`exit "$CODE"`}
	j.Note(j.out.Pos, "after an allowed exit code the job passes, also for its artifacts and caches")
	if j.node.Get("artifacts").Get("when").Text() == "on_failure" || j.node.Get("retry") != nil && j.retriesAllowedCode() {
		j.Problem(j.out.Pos, `an allowed exit code is no failure for "retry" or for artifacts with "when: on_failure"`,
			`use "when: always" for the artifacts, and retry in the command`)
	}
}

// retriesAllowedCode reports whether "retry" names an exit code that is also allowed.
func (j *job) retriesAllowedCode() bool {
	for _, code := range j.node.Get("retry").Get("exit_codes").Flat() {
		if slices.Contains(j.exitCodes, j.Int(code)) {
			return true
		}
	}
	return false
}

// status returns the value of CI_JOB_STATUS in a step.
func (j *job) status(step *draft.Step) draft.Text {
	if step.Name == mainStep {
		return "running"
	}
	failed := "job.status == 'failure'"
	if j.exitCodes != nil {
		failed = "steps.script.outcome == 'failure'"
	}
	return draft.Expression("case(job.status == 'cancelled', 'canceled', " + failed + ", 'failed', 'success')")
}
