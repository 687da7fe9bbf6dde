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
			if wantsApproval := name == "canceled"; wantsApproval != (len(seen.held) > 0) {
				t.Errorf("%s, workflows %t: want a request for approval %t:\n%s", name, workflows, wantsApproval, seen)
			}
		}
	}
}

func TestDeploymentStaysHeldManyPushesAfterItsTestWasCanceled(t *testing.T) {
	w := newPropertyWorld(t.Context(), &propertyScenario{Jobs: []propertyJob{
		{Name: "detect-a"}, {Name: "test-a", Needs: []string{"detect-a"}, Selected: true},
		{Name: "deploy-a", Needs: []string{"test-a"}, Filter: true, If: ifNoProblem},
	}})
	for _, e := range []propertyEvent{{Do: doPush, Touch: "a", Break: true}, {Do: doFinish, Job: "detect-a"}, {Do: doCancel}} {
		w.step(e)
	}

	for range 25 {
		w.step(propertyEvent{Do: doPush, Touch: "c"})
		w.step(propertyEvent{Do: doRun})
	}
	if seen := w.end(); seen.live["a"] != nil || !seen.isGreen(refNamed("main")) || len(seen.held) == 0 {
		t.Errorf("want a green head, and a deployment that awaits approval:\n%s", seen)
	}
}

// The second push would skip the first deployment, which has passed, but the second one needs it.
func TestRejectedDeploymentIsOfferedAgainByARunningPush(t *testing.T) {
	seen := checkProperties(t.Context(), &propertyScenario{
		Jobs: []propertyJob{
			{Name: "package-a", Filter: true}, {Name: "test-a", Needs: []string{"package-a"}},
			{Name: "stage-a", Needs: []string{"package-a"}, Secret: true},
			{Name: "deploy-a", Needs: []string{"stage-a"}, Gate: gateJob},
		},
		Events: []propertyEvent{
			{Do: doPush, ID: 1, Touch: "a"}, {Do: doFinish, Job: "package-a"}, {Do: doFinish, Job: "stage-a"},
			{Do: doPush, Touch: "c"}, {Do: doReject, Of: 1, Job: "deploy-a"},
		},
	})

	if len(seen.held) != 1 || len(seen.violations) > 0 {
		t.Errorf("want a new request for approval:\n%s", seen)
	}
}

// On GitHub, the second push starts no run, so the first one deploys.
func TestUnrelatedPushDoesNotReplaceARunThatItsOutputsOmit(t *testing.T) {
	seen := checkProperties(t.Context(), &propertyScenario{
		Workflows: true,
		Jobs: []propertyJob{
			{Name: "lint-a", Filter: true, Group: true, Cancel: true}, {Name: "detect-a"},
			{Name: "deploy-a", Needs: []string{"lint-a", "detect-a"}, Selected: true},
		},
		Events: []propertyEvent{{Do: doPush, Touch: "a"}, {Do: doPush, Touch: "c"}},
	})

	if seen.live["a"] == nil || len(seen.violations) > 0 {
		t.Errorf("want a deployment:\n%s", seen)
	}
}

// The second deployment needs the first, and a failed test that the commit message skips.
func TestWithheldDeploymentWaitsWithoutRepeatingAnother(t *testing.T) {
	run, quick := propertyEvent{Do: doRun}, propertyEvent{Do: doPush, Touch: "c", Quick: true}
	w := newPropertyWorld(t.Context(), &propertyScenario{Workflows: true, Jobs: []propertyJob{
		{Name: "stage-a", Filter: true, Secret: true},
		{Name: "test-a", Slow: true}, {Name: "deploy-a", Needs: []string{"stage-a", "test-a"}, If: ifNoProblem},
	}})
	for _, e := range []propertyEvent{{Do: doPush, Touch: "a"}, {Do: doFinish, Job: "test-a", Exit: exitFail}, run, quick, run} {
		w.step(e)
	}

	before := len(w.seen.executions)
	for _, e := range []propertyEvent{quick, run, quick, run} {
		w.step(e)
	}
	if len(w.seen.executions) > before {
		t.Errorf("want no job while the test is skipped:\n%s", w.seen)
	}

	w.step(propertyEvent{Do: doPush, Touch: "c"})
	if seen := w.end(); seen.live["a"] == nil || len(seen.violations) > 0 {
		t.Errorf("want a deployment after the test:\n%s", seen)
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

func TestRetryDeploysAfterAManualBuildHasPassedTheTest(t *testing.T) {
	run := propertyEvent{Do: doRun}
	seen := checkProperties(t.Context(), &propertyScenario{
		Jobs: []propertyJob{
			{Name: "test-a", Slow: true}, {Name: "deploy-a", Needs: []string{"test-a"}, Filter: true, Optional: true},
		},
		Events: []propertyEvent{
			{Do: doPush, Touch: "a"}, {Do: doFinish, Job: "test-a", Exit: exitFail},
			{Do: doPush, ID: 2, Touch: "c", Quick: true}, run, {Do: doStart}, run, {Do: doRetry, Of: 2},
		},
	})

	if seen.live["a"] == nil || len(seen.violations) > 0 {
		t.Errorf("want a deployment:\n%s", seen)
	}
}
