package e2e

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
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
	s.runParallel(t, map[string]workflowScenario{
		"setting":           (*workflowSuite).testSetting,
		"push":              (*workflowSuite).testPushEvent,
		"pull request":      (*workflowSuite).testPullRequestEvent,
		"dispatch":          (*workflowSuite).testDispatch,
		"schedule":          (*workflowSuite).testSchedule,
		"merge group":       (*workflowSuite).testMergeGroup,
		"matrix":            (*workflowSuite).testMatrixFromOutputs,
		"needs":             (*workflowSuite).testNeeds,
		"reusable workflow": (*workflowSuite).testReusableWorkflows,
		"vars and secrets":  (*workflowSuite).testVarsAndSecrets,
		"one fetch":         (*workflowSuite).testActionIsFetchedOnce,
		"moved tag":         (*workflowSuite).testMovedTag,
		"action host down":  (*workflowSuite).testActionHostDown,
		"action rules":      (*workflowSuite).testActionRules,
	})
}
