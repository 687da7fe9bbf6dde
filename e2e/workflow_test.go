package e2e

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// TestWorkflow follows one push from its webhook to its commit status.
func TestWorkflow(t *testing.T) {
	t.Parallel()
	r := newWorkflowSuite(t, cluster(t, workflowOptions(1))).addRepo(t)
	b := r.run(oneJob("ubuntu-latest", `
- uses: actions/checkout@v4
- {id: echo, uses: acme/actions/echo@v1, with: {text: '${{ github.event.sender.login }}'}}
- run: cat README; echo ${{ steps.echo.outputs.upper-case }}`), fsm.Passed)
	r.wantLines(b, "ci/test", "main: developer", "read me", "DEVELOPER", "post: developer")
	r.awaitStatus(b.SHA, "test", fsm.Passed)
}

// TestWorkflowScenarios runs workflows as processes on three nodes. Each scenario has its own repository.
func TestWorkflowScenarios(t *testing.T) {
	t.Parallel()
	s := newWorkflowSuite(t, cluster(t, workflowOptions(3)))
	scenarios := map[string]workflowScenario{
		"setting":           (*workflowSuite).testSetting,
		"skipped workflow":  (*workflowSuite).testSkipSetting,
		"push":              (*workflowSuite).testPushEvent,
		"pull request":      (*workflowSuite).testPullRequestEvent,
		"activities":        (*workflowSuite).testActivities,
		"dispatch":          (*workflowSuite).testDispatch,
		"schedule":          (*workflowSuite).testSchedule,
		"merge group":       (*workflowSuite).testMergeGroup,
		"matrix":            (*workflowSuite).testMatrixFromOutputs,
		"needs":             (*workflowSuite).testNeeds,
		"reusable workflow": (*workflowSuite).testReusableWorkflows,
		"vars and secrets":  (*workflowSuite).testVarsAndSecrets,
		"cancel":            (*workflowSuite).testCancel,
		"concurrency":       (*workflowSuite).testConcurrency,
		"retry":             (*workflowSuite).testRetryOfFailedJob,
		"environment":       (*workflowSuite).testEnvironment,
		"upload":            (*workflowSuite).testUpload,
		"detected tests":    (*workflowSuite).testDetectedTests,
		"native artifacts":  (*workflowSuite).testNativeArtifacts,
		"one fetch":         (*workflowSuite).testActionIsFetchedOnce,
		"moved tag":         (*workflowSuite).testMovedTag,
		"action host down":  (*workflowSuite).testActionHostDown,
		"action rules":      (*workflowSuite).testActionRules,
	}
	t.Run("while all nodes run", func(t *testing.T) { s.runParallel(t, scenarios) })
	t.Run("host crash", func(t *testing.T) { s.testHostCrash(t, s.addRepo(t)) })
}

// TestWorkflowOnOtherForges checks the directory of workflows, the event and the status names of each forge.
func TestWorkflowOnOtherForges(t *testing.T) {
	t.Parallel()
	tc := cluster(t, workflowOptions(1))
	for name, test := range map[string]struct {
		fake *forgetest.Forge
		dir  string
	}{
		"gitlab":  {&forgetest.Forge{Kind: "gitlab"}, ".github"},
		"gitea":   {&forgetest.Forge{Kind: "gitea"}, ".gitea"},
		"forgejo": {&forgetest.Forge{Kind: "gitea", Forgejo: true}, ".forgejo"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newWorkflowSuiteAt(t, tc, test.fake).addRepo(t)
			r.commitWorkflow("ci.yml", echoOn("[push, pull_request]", "the wrong directory"))
			sha := r.commit(test.dir+"/workflows/ci.yml", `
name: CI
on: [push, pull_request]
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - {uses: acme/actions/echo@v1, with: {text: '${{ github.event.pull_request.title || github.event.ref }}'}}
      - run: cat README; echo $GITHUB_SERVER_URL/$GITHUB_REPOSITORY
`)
			r.push("HEAD:refs/heads/feature")
			r.openPullRequest()
			for event, text := range map[fsm.Event]string{fsm.EventPush: "refs/heads/feature", fsm.EventPullRequest: "Merge feature"} {
				b := r.finish(r.awaitCreated(event, sha), fsm.Passed)
				r.wantLines(b, "ci/test", "main: "+text, "read me", r.site.URL+"/"+r.path)
				r.awaitStatus(sha, "CI / test ("+string(event)+")", fsm.Passed)
			}
		})
	}
}
