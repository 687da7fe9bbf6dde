package e2e

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// This file has the scenarios of TestWorkflowScenarios that fetch actions.

// scriptAction returns the files of an action that runs a script.
func scriptAction(script string) map[string]string {
	return map[string]string{"action.yml": "runs: {using: composite, steps: [{shell: sh, run: '" + script + "'}]}\n"}
}

func (s *workflowSuite) testActionIsFetchedOnce(t *testing.T, r workflowRepo) {
	publish(t, s.actions.repository(t, "acme/once"), scriptAction("echo on $RUNNER_NAME"))
	for _, n := range s.tc.Nodes {
		b := r.run(oneJob(on(n), "\n- uses: acme/once@v1"), fsm.Passed)
		r.wantLines(b, "ci/test", "on "+n.Name)
	}
	if n := s.actions.fetchCount("acme/once"); n != 1 {
		t.Errorf("the action was fetched %d times, want 1", n)
	}
}

// testMovedTag checks that a retry of a job keeps the commit of its action, and that a new build follows the tag.
func (s *workflowSuite) testMovedTag(t *testing.T, r workflowRepo) {
	action := s.actions.repository(t, "acme/moving")
	publish(t, action, scriptAction("echo old; exit 1"))
	workflow := oneJob("ubuntu-latest", "\n- uses: acme/moving@v1")
	first := r.run(workflow, fsm.Failed)
	publish(t, action, scriptAction("echo new"))
	r.wantLines(r.run(workflow, fsm.Passed), "ci/test", "new")

	retry, err := s.c.RetryJob(t.Context(), job(t, first, "ci/test").ID, client.NewKey())
	must(t, err)
	r.wantLines(r.finish(retry.ID, fsm.Failed), "ci/test", "old")
	retry, err = s.c.RetryBuildWith(t.Context(), retry.ID, api.Retry{Failed: true}, client.NewKey())
	must(t, err)
	r.wantLines(r.finish(retry.ID, fsm.Failed), "ci/test", "old")
}

// testActionHostDown checks that an outage affects only the actions that the cluster has never fetched.
func (s *workflowSuite) testActionHostDown(t *testing.T, r workflowRepo) {
	sha := publish(t, s.actions.repository(t, "acme/known"), scriptAction("echo known"))
	publish(t, s.actions.repository(t, "acme/unknown"), scriptAction("echo unknown"))
	using := func(n *testcluster.Node, action string) string { return oneJob(on(n), "\n- uses: "+action+"@v1") }
	r.run(using(s.tc.Nodes[0], "acme/known"), fsm.Passed)

	s.actions.setDown("acme/known", true)
	s.actions.setDown("acme/unknown", true)
	b := r.run(using(s.tc.Nodes[1], "acme/known"), fsm.Passed)
	r.wantLines(b, "ci/test", "known")
	wantOutput(t, logText(t, s.c, b.Jobs[0].ID), "warning: acme/known@v1: using commit "+sha)

	r.set("outage-wait", "2s")
	b = r.run(using(s.tc.Nodes[1], "acme/unknown"), fsm.Errored)
	wantOutput(t, job(t, b, "ci/test").Reason, "acme/unknown@v1.*503")
	s.actions.setDown("acme/unknown", false)
	retry, err := s.c.RetryBuild(t.Context(), b.ID, client.NewKey())
	must(t, err)
	r.wantLines(r.finish(retry.ID, fsm.Passed), "ci/test", "unknown")
}

// testActionRules checks allow-actions and action-pins, also for an action that another action uses.
func (s *workflowSuite) testActionRules(t *testing.T, r workflowRepo) {
	publish(t, s.actions.repository(t, "other/denied"), scriptAction("echo denied"))
	sha := publish(t, s.actions.repository(t, "acme/allowed"), scriptAction("echo allowed"))
	wrapper := publish(t, s.actions.repository(t, "acme/wrapper"), map[string]string{
		"action.yml": "runs: {using: composite, steps: [{uses: other/denied@v1}]}\n",
	})
	r.set("allow-actions", "acme/*")
	r.set("action-pins", "required")
	b := r.run(strings.NewReplacer("SHA", sha, "WRAPPER", wrapper).Replace(`
on: push
jobs:
  pinned: {runs-on: ubuntu-latest, steps: [{uses: acme/allowed@SHA}]}
  tag: {runs-on: ubuntu-latest, steps: [{uses: acme/allowed@v1}]}
  denied: {runs-on: ubuntu-latest, steps: [{uses: other/denied@v1}]}
  nested: {runs-on: ubuntu-latest, steps: [{uses: acme/wrapper@WRAPPER}]}
`), fsm.Errored)
	r.wantLines(b, "ci/pinned", "allowed")
	for name, setting := range map[string]string{"ci/tag": "action-pins", "ci/denied": "allow-actions", "ci/nested": "allow-actions"} {
		wantOutput(t, job(t, b, name).Reason, setting)
	}
	if n := s.actions.fetchCount("other/denied"); n != 0 {
		t.Errorf("the denied action was fetched %d times", n)
	}
}
