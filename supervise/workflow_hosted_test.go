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
