package plan

import (
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
)

func TestJobThatDistinguishesAMerge(t *testing.T) {
	const merged = "if: github.event.pull_request.merged"
	for job, want := range map[string]bool{
		"a: {RUNS}":                 false,
		"a: {" + merged + ", RUNS}": true,
		"a: {runs-on: ubuntu-latest, steps: [{" + merged + ", run: make}]}": true,
		"a: {" + merged + ", uses: ./.github/workflows/deploy.yml}":         true,
	} {
		in := pullActivity(activity.Closed, files{
			"ci.yml":     file("{pull_request: {types: [closed]}}", job),
			"deploy.yml": file("workflow_call", "b: {RUNS}"),
		})
		in.Work.Commit.Activity.Merged = true

		if j := mustPlan(t, in).Jobs[0]; j.Skip != "" || j.Workflow.Failure != "" || j.ReadsMerged != want {
			t.Errorf("%s: got %+v", job, j)
		}
	}
}
