package e2e

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// This file has the scenarios of TestWorkflowScenarios for the data that a job gets from other jobs and from settings.

func (s *workflowSuite) testMatrixFromOutputs(_ *testing.T, r workflowRepo) {
	b := r.run(`
on: push
jobs:
  list:
    runs-on: ubuntu-latest
    outputs: {colors: '${{ steps.list.outputs.colors }}'}
    steps:
      - id: list
        run: echo 'colors=["red", "blue"]' >>$GITHUB_OUTPUT
  paint:
    needs: list
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: {color: '${{ fromJSON(needs.list.outputs.colors) }}'}
    steps:
      - run: test ${{ matrix.color }} = red
  report:
    needs: paint
    if: always()
    runs-on: ubuntu-latest
    steps:
      - run: echo paint ${{ needs.paint.result }}
`, fsm.Failed)
	r.wantLines(b, "ci/report", "paint failure")
	for name, status := range map[string]fsm.Status{
		"list": fsm.Passed, "paint (red)": fsm.Passed, "paint (blue)": fsm.Failed, "report": fsm.Passed,
	} {
		r.awaitStatus(b.SHA, name, status)
	}
}

func (s *workflowSuite) testNeeds(t *testing.T, r workflowRepo) {
	b := r.run(`
on: push
jobs:
  good: {runs-on: ubuntu-latest, steps: [{run: 'true'}]}
  bad:
    runs-on: ubuntu-latest
    outputs: {reason: '${{ steps.fail.outputs.reason }}'}
    steps: [{id: fail, run: 'echo reason=planted >>$GITHUB_OUTPUT; exit 3'}]
  by-default: {needs: [good, bad], runs-on: ubuntu-latest, steps: [{run: 'true'}]}
  on-cancel: {needs: bad, if: cancelled(), runs-on: ubuntu-latest, steps: [{run: 'true'}]}
  no-failure: {needs: good, if: failure(), runs-on: ubuntu-latest, steps: [{run: 'true'}]}
  on-failure:
    needs: [good, bad, by-default]
    if: failure() && needs.good.result == 'success'
    runs-on: ubuntu-latest
    steps:
      - run: echo ${{ needs.good.result }} ${{ needs.bad.result }} ${{ needs.by-default.result }} ${{ needs.bad.outputs.reason }}
`, fsm.Failed)
	wantJobs(t, b, map[string]fsm.Status{"ci/good": fsm.Passed, "ci/bad": fsm.Failed, "ci/on-failure": fsm.Passed})
	r.wantLines(b, "ci/on-failure", "success failure skipped planted")
}

// testReusableWorkflows passes a value through a local workflow and through one of another repository.
func (s *workflowSuite) testReusableWorkflows(t *testing.T, r workflowRepo) {
	const called = `
on:
  workflow_call:
    inputs: {text: {type: string, required: true}}
    secrets: {key: {required: false}}
    outputs: {text: {value: '${{ jobs.append.outputs.text }}'}}
jobs:
  append:
    runs-on: ubuntu-latest
    outputs: {text: '${{ steps.append.outputs.text }}'}
    steps:
      - id: append
        env: {KEY: '${{ secrets.key }}'}
        run: echo "text=${{ inputs.text }} PLACE:${#KEY}" >>$GITHUB_OUTPUT
`
	publish(t, s.actions.repository(t, "acme/workflows"), map[string]string{
		".github/workflows/append.yml": strings.Replace(called, "PLACE", "remote", 1),
	})
	r.commitWorkflow("append.yml", strings.Replace(called, "PLACE", "local", 1))
	must(t, s.c.SetSecret(t.Context(), r.path, "KEY", "swordfish"))
	b := r.run(`
on: push
jobs:
  first:
    uses: ./.github/workflows/append.yml
    with: {text: start}
    secrets: {key: '${{ secrets.KEY }}'}
  second:
    needs: first
    uses: acme/workflows/.github/workflows/append.yml@v1
    with: {text: '${{ needs.first.outputs.text }}'}
  print:
    needs: second
    runs-on: ubuntu-latest
    steps: [{run: 'echo ${{ needs.second.outputs.text }}'}]
`, fsm.Passed)
	r.wantLines(b, "ci/print", "start local:9 remote:0")
	r.awaitStatus(b.SHA, "first / append", fsm.Passed)
	r.awaitStatus(b.SHA, "second / append", fsm.Passed)
}

func (s *workflowSuite) testVarsAndSecrets(t *testing.T, r workflowRepo) {
	const secret = "correct-horse-battery"
	r.set("var.REGION", "north")
	must(t, s.c.SetSecret(t.Context(), r.path, "TOKEN", secret))
	b := r.run(oneJob("ubuntu-latest", `
- if: vars.REGION == 'north'
  env: {TOKEN: '${{ secrets.TOKEN }}'}
  run: echo "${{ vars.REGION }} [${{ vars.UNSET }}] $TOKEN ${#TOKEN} [${{ secrets.UNSET }}]"
- run: echo "inline ${{ secrets.TOKEN }}, variable [$TOKEN]"
- {uses: acme/actions/echo@v1, with: {text: '${{ secrets.TOKEN }}'}}`), fsm.Passed)
	r.wantLines(b, "ci/test", "north [] *** 21 []", "inline ***, variable []", "main: ***", "post: ***")
	if log := rawLog(t, s.c, job(t, b, "ci/test").ID); strings.Contains(log, secret) {
		t.Errorf("the log has the secret:\n%s", log)
	}
}
