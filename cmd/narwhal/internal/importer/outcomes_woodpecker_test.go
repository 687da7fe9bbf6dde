package importer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// workflowText returns a workflow of Woodpecker or a pipeline of Drone. Its kind is "absent" or a list of statuses.
func workflowText(j stagedJob, drone bool) string {
	var needs []string
	for need := range strings.FieldsSeq(j.needs) {
		if name, optional := strings.CutSuffix(need, "?"); optional {
			need = "{name: " + name + ", optional: true}"
		}
		needs = append(needs, need)
	}
	text := woodpeckerJob + "depends_on: " + flowList(needs) + "\n"
	statuses := flowList(strings.Fields(j.kind))
	switch {
	case drone && j.kind == "absent":
		return "---\nkind: pipeline\nname: " + j.name + "\n" + text + "trigger: {event: pull_request}\n"
	case drone:
		return "---\nkind: pipeline\nname: " + j.name + "\n" + text + "trigger: {status: " + statuses + "}\n"
	case j.kind == "absent":
		return text + "when: {event: pull_request}\n"
	}
	return text + "runs_on: " + statuses + "\n"
}

// runOnWoodpecker returns the workflows that Woodpecker runs.
func runOnWoodpecker(jobs []stagedJob, tr trial) map[string]bool {
	ran, present := map[string]bool{}, map[string]bool{}
	for _, j := range jobs {
		present[j.name] = j.kind != "absent" || tr.pullRequest
		allPassed, nonePassed := true, true
		for need := range strings.FieldsSeq(j.needs) {
			name, optional := strings.CutSuffix(need, "?")
			if !present[name] {
				present[j.name] = present[j.name] && optional
				continue
			}
			passed := ran[name] && tr.end(name) == fsm.Passed
			allPassed, nonePassed = allPassed && passed, nonePassed && !passed
		}
		if present[j.name] && (j.kind == "success failure" || j.kind == "failure" && nonePassed ||
			j.kind != "failure" && allPassed) {
			ran[j.name] = true
		}
	}
	return ran
}

// runOnDrone returns the pipelines that Drone runs, if those that a pipeline does not wait for end after its start.
func runOnDrone(jobs []stagedJob, tr trial) map[string]bool {
	ran, after := map[string]bool{}, map[string][]string{}
	for _, j := range jobs {
		for need := range strings.FieldsSeq(j.needs) {
			after[j.name] = append(after[j.name], after[need]...)
		}
		if j.kind == "absent" && !tr.pullRequest {
			continue
		}
		failed := slices.ContainsFunc(after[j.name], func(job string) bool { return ran[job] && tr.end(job) != fsm.Passed })
		if after[j.name] == nil || failed && strings.Contains(j.kind, "failure") || !failed && j.kind != "failure" {
			ran[j.name] = true
		}
		after[j.name] = append(after[j.name], j.name)
	}
	return ran
}

func TestWorkflowOutcomes(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	kinds := []string{"success", "absent", "failure", "success failure"}
	want := idioms{
		"Woodpecker | success | success a | success b", "Woodpecker | success | success a | failure b",
		"Woodpecker | success | absent a | success failure a b", "Woodpecker | success | absent a | success a b?",
		"Woodpecker | success | absent | success b?", "Woodpecker | success | success failure a | success b",
		"Woodpecker | success | success | failure a b", "Woodpecker | success | success failure a | failure b",
		"Drone | success | absent a | success b", "Drone | success | success failure a | success b",
		"Drone | success | success | failure a b", "Drone | success | failure a | success b",
	}
	for _, a := range kinds[:2] {
		for _, b := range kinds {
			for _, c := range kinds {
				for _, needs := range [][2]string{
					{"", "b"}, {"", "a b"}, {"a", "b"}, {"a", "a b"}, {"", "b?"}, {"a", "b?"}, {"a", "a b?"}, {"a?", "b"},
				} {
					jobs := []stagedJob{{"a", a, ""}, {"b", b, needs[0]}, {"c", c, needs[1]}}
					for _, system := range compareWorkflows(t, jobs) {
						want.converted(system, a, strings.TrimSpace(b+" "+needs[0]), c+" "+needs[1])
					}
				}
			}
		}
	}
	want.check(t)
}

// compareWorkflows returns the systems for which the jobs are converted.
func compareWorkflows(t *testing.T, jobs []stagedJob) (systems []string) {
	var drone string
	woodpecker := files{}
	for _, j := range jobs {
		drone += workflowText(j, true)
		woodpecker[fmt.Sprintf(".woodpecker/%s.yml", j.name)] = workflowText(j, false)
	}
	if compareJobs(t, woodpecker, trials(), func(tr trial) map[string]bool { return runOnWoodpecker(jobs, tr) }) {
		systems = append(systems, "Woodpecker")
	}
	if !strings.Contains(drone, "optional") && compareJobs(t, files{droneFile: drone}, trials(),
		func(tr trial) map[string]bool { return runOnDrone(jobs, tr) }) {
		systems = append(systems, "Drone")
	}
	return systems
}
