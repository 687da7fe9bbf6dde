package cli

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// skippedBuild returns a manual build of main whose only job is excluded by the given condition.
func skippedBuild(t *testing.T, when string) api.Build {
	t.Helper()
	f, err := pipeline.Read("narwhal.yml", []byte("jobs: {test: {when: "+when+", steps: [{command: x}]}}"), pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(pipeline.Facts{Event: "manual", Branch: "main"})
	if err != nil {
		t.Fatal(err)
	}
	return api.Build{
		ID: 1, Branch: "main", Event: fsm.EventManual, Status: fsm.Passed, Outcome: fsm.Skipped, Result: fsm.Skipped,
		Jobs: []api.Job{{Name: "test", Kind: fsm.KindRun, Status: fsm.Skipped, Reason: p.Jobs[0].Skip}},
	}
}

func TestNothingRanIsExplained(t *testing.T) {
	for when, hint := range map[string]string{
		`{event: [pull_request, push]}`:        "--event push",
		`[{branch: dev}, {event: schedule}]`:   "--event schedule",
		`{event: ["!manual", "!push"]}`:        "--event pull_request",
		`{env: {NARWHAL_EVENT: pull_request}}`: "--event pull_request",
		`{event: tag}`:                         "--ref TAG --event tag",
		`{branch: dev}`:                        "",
	} {
		b := skippedBuild(t, when)
		text := strings.Join(resultLines(&b), "\n")
		if !strings.Contains(text, "test: "+b.Jobs[0].Reason) || !strings.HasSuffix(text, hint) ||
			strings.Contains(text, "--event") != (hint != "") {
			t.Errorf("%s: want the reason and the hint %q in:\n%s", when, hint, text)
		}
		if buildExitError(b) == nil {
			t.Errorf("%s: the exit status is 0", when)
		}
	}
}

func TestResultOfABuildThatAwaitsApproval(t *testing.T) {
	for result, stops := range map[fsm.Status]bool{fsm.Passed: false, fsm.Skipped: false, fsm.Failed: true, fsm.Errored: true} {
		b := api.Build{
			Status: fsm.Running, Outcome: fsm.AwaitingApproval, Result: result,
			Jobs: []api.Job{{Name: "unit", Status: result}, {Name: "deploy", Status: fsm.Held}},
		}
		text := strings.Join(resultLines(&b), "\n")
		if failedBeforeApproval(&b) != stops || strings.Contains(text, "unit") != stops || buildExitError(b) == nil {
			t.Errorf("%s so far: stops = %t, and the text is:\n%s", result, failedBeforeApproval(&b), text)
		}
	}
}
