package supervise_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestHostedActionIsDecidedWhenReached(t *testing.T) {
	for sign, want := range map[string]fsm.Status{"false": fsm.Passed, "true": fsm.Errored} {
		j := newWorkflowJob(t, "\nsteps: [{uses: acme/pack@v1, continue-on-error: true, with: {sign: "+sign+"}}]")
		j.addAction("acme/pack@v1", "action.yml", `
inputs: {sign: {}}
runs:
  using: composite
  steps:
  - {shell: sh, run: echo = packed}
  - {if: inputs.sign == 'true', uses: actions/attest@v2}`)

		if o := j.run(t.Context()); o.Status != want {
			t.Errorf("sign %s: got %s: %s", sign, o.Status, o.Message)
		}
		j.expectPrinted("packed")
	}
}

func TestJobContinuesAfterStepThatIsNotRunHere(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
- {id: s, uses: github/codeql-action/upload-sarif@v3}
- run: echo = ${{ steps.s.outcome }}`)
	j.task.Workflow.SkippedActions = []string{"github/codeql-action/upload-sarif"}

	o := j.run(t.Context())
	if o.Status != fsm.Passed || o.Steps[0].Cause != fsm.CauseNotRunHere || len(o.Warnings) != 1 {
		t.Errorf("got %+v", o)
	}
	j.expectPrinted("skipped")
}

func TestStepsAroundAMissingAction(t *testing.T) {
	const pages, scan = "uses: actions/deploy-pages@v4", "uses: github/codeql-action/analyze@v3"
	const review = "uses: actions/dependency-review-action@v4"
	for name, c := range map[string]struct {
		test, step string
		status     fsm.Status
		cause      fsm.Cause
		printed    []string
	}{
		"scan":         {"true", scan, fsm.Passed, "", []string{"later", "success"}},
		"scan to file": {"true", scan + ", with: {output: out}", fsm.Passed, fsm.CauseNotRunHere, []string{"cancelled"}},
		"deployment":   {"true", pages, fsm.Passed, fsm.CauseNotRunHere, []string{"cancelled"}},
		"not reached":  {"true", pages + ", if: steps.test.outputs.x", fsm.Passed, "", []string{"later", "success"}},
		"review":       {"true", review, fsm.Errored, fsm.CauseConfig, []string{"failure"}},
		"failed test":  {"exit 1", pages, fsm.Failed, fsm.CauseFailure, []string{"failure"}},
	} {
		t.Run(name, func(t *testing.T) {
			j := newWorkflowJob(t, `
steps:
- {id: test, run: "`+c.test+`"}
- {`+c.step+`}
- run: echo = later
- {if: always(), run: "echo = ${{ job.status }}"}`)
			j.task.Workflow.MissingActions = []string{"actions/deploy-pages", "actions/dependency-review-action", "github/codeql-action"}

			if o := j.run(t.Context()); o.Status != c.status || o.Cause != c.cause {
				t.Errorf("got %s, %q: %s", o.Status, o.Cause, o.Message)
			}
			j.expectPrinted(c.printed...)
		})
	}
}

func TestJobPassesUpToALastReview(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
- run: "true"
- uses: actions/dependency-review-action@v4
- {if: failure(), run: echo = comment}`)
	j.task.Workflow.MissingActions = []string{"actions/dependency-review-action"}

	if o := j.run(t.Context()); o.Status != fsm.Passed || o.Cause != fsm.CauseNotRunHere {
		t.Errorf("got %s, %q: %s", o.Status, o.Cause, o.Message)
	}
}
