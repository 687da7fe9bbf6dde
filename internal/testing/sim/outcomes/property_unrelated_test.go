package outcomes

import (
	"slices"
	"testing"
)

// The test of the first push has no result yet, so property 9 does not apply.
func TestUnrelatedPushDoesNotDeployAheadOfATest(t *testing.T) {
	for name, between := range map[string][]propertyEvent{"running": nil, "canceled": {{Do: doCancel}}} {
		for _, workflows := range []bool{false, true} {
			first := []propertyEvent{{Do: doPush, Touch: "a", Break: true}, {Do: doFinish, Job: "detect-a"}}
			seen := checkProperties(t.Context(), &propertyScenario{
				Workflows: workflows,
				Jobs: []propertyJob{
					{Name: "detect-a"}, {Name: "test-a", Needs: []string{"detect-a"}, Selected: true},
					{Name: "deploy-a", Needs: []string{"test-a"}, Filter: true, If: ifNoProblem},
				},
				Events: slices.Concat(first, between, []propertyEvent{{Do: doPush, ID: 2, Touch: "c"}, {Do: doRun, Of: 2}}),
			})

			if seen.live["a"] != nil || len(seen.violations) > 0 {
				t.Errorf("%s, workflows %t: want no deployment:\n%s", name, workflows, seen)
			}
		}
	}
}

// The workflow gets its path filter after the failure, in a push that skips the deployment.
func TestNewPathFilterKeepsTheRecordOfADeployment(t *testing.T) {
	s := &propertyScenario{Workflows: true, Jobs: []propertyJob{
		{Name: "lint"}, {Name: "detect-a"}, {Name: "test-a", Needs: []string{"detect-a"}, Selected: true}, {Name: "deploy-a"},
	}}
	w := newPropertyWorld(t.Context(), s)
	push := func(e propertyEvent) {
		e.Do = doPush
		w.step(e)
		w.step(propertyEvent{Do: doRun})
	}

	push(propertyEvent{Touch: "a", Break: true})
	push(propertyEvent{Touch: "c"})
	s.Jobs[3].Filter = true
	push(propertyEvent{Touch: "c", Add: true})
	push(propertyEvent{Touch: "c"})
	push(propertyEvent{Touch: "c", Rename: "test-a"})

	if seen := w.end(); seen.live["a"].build.id != 2 || len(seen.violations) > 0 {
		t.Errorf("want no deployment after the second build:\n%s", seen)
	}
}
