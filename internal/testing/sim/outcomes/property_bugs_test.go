package outcomes

import (
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestPropertiesFindPlantedBugs checks that each property can fail. A bug changes the plans of the last event only.
func TestPropertiesFindPlantedBugs(t *testing.T) {
	ignoreFailure := func(j *pipeline.Job, _ fsm.Commit) { j.AllowFailure = true }
	ignoreEnvironment := func(j *pipeline.Job, _ fsm.Commit) { j.Environment = "" }
	ignoreConditions := func(j *pipeline.Job, _ fsm.Commit) { j.Skip = "" }
	skipAllButLint := func(j *pipeline.Job, _ fsm.Commit) {
		if keyOf(j.Name).name != "lint" {
			j.Skip = "planted"
		}
	}

	for _, tc := range []struct {
		kind         string
		bug          plantedBug
		jobs, events string
	}{
		{"1-status-of-push", ignoreFailure, "{name: test-a}", "{do: push, touch: a, break: true}, {do: run}, {do: retry}"},
		{"2-failure-of-push", ignoreFailure, "{name: test-a}", "{do: push, touch: a, break: true}"},
		{"2-not-run", skipAllButLint, "{name: lint}, {name: test-a}", "{do: push}"},
		{"3-undeployed-push", skipAllButLint, "{name: lint}, {name: deploy-a}", "{do: push}"},
		{
			"4-older-files", ignoreEnvironment, "{name: deploy-a}",
			"{do: push, id: 1}, {do: push, touch: a}, {do: run}, {do: retry, of: 1}",
		},
		{"5-unapproved", ignoreEnvironment, "{name: deploy-a, gate: environment}", "{do: push}"},
		{
			"6-no-cleanup", skipAllButLint, "{name: preview}, {name: cleanup}",
			"{do: push}, {do: pull_request}, {do: run}, {do: close}",
		},
		{
			"7-excluding-label", ignoreConditions, "{name: guarded, for: no_hold}",
			"{do: push}, {do: pull_request}, {do: label, label: hold}, {do: pull_request}",
		},
	} {
		t.Run(tc.kind, func(t *testing.T) {
			var s propertyScenario
			if err := yaml.Unmarshal([]byte("{jobs: ["+tc.jobs+"], events: ["+tc.events+"]}"), &s); err != nil {
				t.Fatal(err)
			}
			if seen := checkProperties(t.Context(), &s); len(seen.violations) > 0 {
				t.Fatalf("a violation without the bug:\n%s", seen)
			}

			w := newPropertyWorld(t.Context(), &s)
			for i, e := range s.Events {
				if i == len(s.Events)-1 {
					w.bug = tc.bug
				}
				w.step(e)
			}
			if seen := w.end(); !slices.Contains(seen.violations, tc.kind) {
				t.Errorf("the bug was not found:\n%s", seen)
			}
		})
	}
}
