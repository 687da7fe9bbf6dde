package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// This file has the scenarios of TestWorkflowScenarios for when a job runs, and for the data that it gets.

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

// testEnvironment checks that only the job that names an environment gets its secret.
func (s *workflowSuite) testEnvironment(t *testing.T, r workflowRepo) {
	_, err := s.c.SetEnvironment(t.Context(), r.path, "production", api.EnvironmentChange{})
	must(t, err)
	_, err = runNarwhal(t, s.node, "swordfish", "secret", "set", "KEY", "--repo", r.path, "--environment", "production")
	must(t, err)
	b := r.run(`
on: push
env: {KEY: '${{ secrets.KEY }}'}
jobs:
  test: {runs-on: ubuntu-latest, steps: [{run: 'echo "key [$KEY]"'}]}
  deploy:
    needs: test
    runs-on: ubuntu-latest
    environment: {name: production, url: '${{ steps.deploy.outputs.url }}'}
    steps: [{id: deploy, run: 'echo "key [$KEY]"; echo url=https://app.example.com >>$GITHUB_OUTPUT'}]
`, fsm.Passed)
	r.wantLines(b, "ci/test", "key []")
	r.wantLines(b, "ci/deploy", "key [***]")
	deployments, err := s.c.Deployments(t.Context(), r.path, "production", 10)
	if err != nil || len(deployments) != 1 || deployments[0].URL != "https://app.example.com" {
		t.Errorf("deployments = %+v, %v", deployments, err)
	}
}

// testRetryOfFailedJob checks that a retry gets the outputs and the artifacts of the jobs that it does not run again,
// and replaces the artifacts of the others.
func (s *workflowSuite) testRetryOfFailedJob(t *testing.T, r workflowRepo) {
	first := r.run(`
on: push
jobs:
  build:
    runs-on: ubuntu-latest
    outputs: {attempt: '${{ github.run_attempt }}'}
    steps:
      - run: echo file of attempt $GITHUB_RUN_ATTEMPT >result.txt
      - {uses: acme/actions/artifact@v1, with: {upload: result.txt}}
  test:
    needs: build
    runs-on: ubuntu-latest
    steps:
      - {uses: acme/actions/artifact@v1, with: {download: result.txt}}
      - run: cat result.txt; echo output of attempt ${{ needs.build.outputs.attempt }}; test $GITHUB_RUN_ATTEMPT = 2
      - {if: always(), run: echo log of attempt $GITHUB_RUN_ATTEMPT >log.txt}
      - {if: always(), uses: acme/actions/artifact@v1, with: {upload: log.txt}}
  report:
    needs: test
    if: always() && needs.test.result == 'success'
    runs-on: ubuntu-latest
    steps: [{uses: acme/actions/artifact@v1, with: {download: log.txt}}, {run: cat log.txt}]
`, fsm.Failed)
	retry, err := s.c.RetryBuildWith(t.Context(), first.ID, api.Retry{Failed: true}, client.NewKey())
	must(t, err)
	b := r.finish(retry.ID, fsm.Passed)
	r.wantLines(b, "ci/test", "file of attempt 1", "output of attempt 1")
	r.wantLines(b, "ci/report", "log of attempt 2")
	r.awaitStatus(b.SHA, "test", fsm.Passed)
}

const untilCanceled = "echo begun; while :; do sleep 0.1; done"

// awaitBegun waits until the job "test" has started the command untilCanceled.
func (r workflowRepo) awaitBegun(id fsm.BuildID) {
	r.t.Helper()
	awaitLog(r.t, r.c, awaitRunning(r.t, r.c, id, "ci/test").ID, "begun\n")
}

func (s *workflowSuite) testCancel(t *testing.T, r workflowRepo) {
	id := r.start(`
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: acme/actions/echo@v1
      - run: ` + untilCanceled + `
      - run: echo next step
      - {if: cancelled(), run: 'echo status ${{ job.status }}'}
  next: {needs: test, runs-on: ubuntu-latest, steps: [{run: 'true'}]}
  clean:
    needs: test
    if: always()
    runs-on: ubuntu-latest
    steps: [{run: 'echo result ${{ needs.test.result }}'}]
`)
	r.awaitBegun(id)
	_, err := s.c.CancelBuild(t.Context(), id)
	must(t, err)
	b := r.finish(id, fsm.Canceled)
	r.wantLines(b, "ci/test", "begun", "status cancelled", "post: hello")
	r.wantLines(b, "ci/clean", "result cancelled")
	if len(job(t, b, "ci/next").Attempts) > 0 || strings.Contains(logText(t, s.c, job(t, b, "ci/test").ID), "next step\n") {
		t.Errorf("a job or a step without a status function ran after the cancel: %s", summarize(b))
	}
}

func (s *workflowSuite) testConcurrency(_ *testing.T, r workflowRepo) {
	const group = "concurrency: {group: '${{ github.workflow }}-${{ github.ref }}', cancel-in-progress: true}\n"
	older := r.start(group + oneJob("ubuntu-latest", "\n- run: "+untilCanceled))
	r.awaitBegun(older)
	r.run(group+oneJob("ubuntu-latest", "\n- run: 'true'"), fsm.Passed)
	r.finish(older, fsm.Canceled)
}

// testHostCrash checks that a lost job starts again with the same inputs, and that its first upload is forgotten.
func (s *workflowSuite) testHostCrash(t *testing.T, r workflowRepo) {
	n, crashed := s.tc.Nodes[1], filepath.Join(t.TempDir(), "crashed")
	id := r.start(`
on: push
jobs:
  version:
    runs-on: ubuntu-latest
    outputs: {number: '1.2'}
    steps: [{run: 'true'}]
  test:
    needs: version
    runs-on: ` + on(n) + `
    steps:
      - run: echo ${{ needs.version.outputs.number }} $(ls ` + crashed + `) >result.txt
      - {uses: acme/actions/artifact@v1, with: {upload: result.txt}}
      - run: test -e ` + crashed + ` || { ` + untilCanceled + `; }
  report:
    needs: test
    runs-on: ubuntu-latest
    steps: [{uses: acme/actions/artifact@v1, with: {download: result.txt}}, {run: cat result.txt}]
`)
	r.awaitBegun(id)
	must(t, n.Crash())
	must(t, os.WriteFile(crashed, nil, 0o600))
	s.restart(t, n)
	r.wantLines(r.finish(id, fsm.Passed), "ci/report", "1.2 "+crashed)
}
