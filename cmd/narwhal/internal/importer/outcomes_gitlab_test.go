package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// stagedJob is a job of GitLab that has a stage of its own.
type stagedJob struct {
	name string
	// kind is a value of "when", or "optional manual", "may fail", or "absent" for a job that pushes do not have.
	kind  string
	needs string // names; "?" marks an optional one, "-" is the empty list, and "" means no "needs"
}

func (j stagedJob) String() string {
	rule := cmp.Or(map[string]string{
		"optional manual": "when: manual, allow_failure: true", "may fail": "allow_failure: true",
		"absent": "if: $CI_MERGE_REQUEST_IID",
	}[j.kind], "when: "+j.kind)
	text := fmt.Sprintf("%s:\n  stage: %[1]s\n  script: [make]\n  rules: [{%s}]\n", j.name, rule)
	var needs []string
	for need := range strings.FieldsSeq(strings.Trim(j.needs, "-")) {
		name, optional := strings.CutSuffix(need, "?")
		needs = append(needs, fmt.Sprintf("{job: %s, optional: %t}", name, optional))
	}
	if j.needs != "" {
		text += "  needs: " + flowList(needs) + "\n"
	}
	return text
}

// gitlabStatus combines the statuses of the jobs that precede a job. It assumes that a job waits for all of them, as
// GitLab's manual says; GitLab may already decide when the first of a job's "needs" is skipped.
func gitlabStatus(previous []string, hasNeeds bool) string {
	switch {
	case slices.Contains(previous, "waiting"):
		return "waiting"
	case hasNeeds && slices.Contains(previous, "skipped"):
		return "skipped"
	case slices.Contains(previous, "failed"):
		return "failed"
	case slices.Contains(previous, "canceled"):
		return "canceled"
	}
	return "passed"
}

// runOnGitLab returns the jobs that GitLab runs, or nil if it rejects the pipeline.
func runOnGitLab(jobs []stagedJob, tr trial) map[string]bool {
	ran, status := map[string]bool{}, map[string]string{}
	var earlier []string
	for _, j := range jobs {
		if j.kind == "absent" && !tr.pullRequest {
			continue
		}
		previous := earlier
		if j.needs != "" {
			previous = nil
		}
		for need := range strings.FieldsSeq(strings.Trim(j.needs, "-")) {
			name, optional := strings.CutSuffix(need, "?")
			if status[name] == "" && !optional {
				return nil
			}
			previous = append(previous, status[name])
		}
		before := gitlabStatus(previous, j.needs != "")
		starts := j.kind == "always" || j.kind == "on_failure" && before == "failed" ||
			j.kind != "on_failure" && before == "passed"
		switch {
		case before == "waiting", starts && j.kind == "manual" && !slices.Contains(tr.approve, j.name):
			status[j.name] = "waiting"
		case !starts || j.kind == "optional manual":
			status[j.name] = "skipped"
		case j.kind == "may fail":
			ran[j.name], status[j.name] = true, "passed"
		default:
			ran[j.name], status[j.name] = true, string(tr.end(j.name))
		}
		earlier = append(earlier, status[j.name])
	}
	return ran
}

func TestGitLabJobOutcomes(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	kinds := []string{"on_success", "may fail", "absent", "on_failure", "always", "manual", "optional manual"}
	want := idioms{
		"on_success | on_success a | on_success b", "on_success | on_success - | on_failure b",
		"on_success | on_failure | on_success b", "on_success | absent a | on_success a b?",
		"on_success | absent - | on_success b?", "on_success | optional manual | on_success b",
		"optional manual | on_success a | on_success", "on_success | may fail a | always a b",
		"on_success | on_success a | on_failure b", "on_success | on_success a | on_failure a b",
		"on_success | on_failure a | on_failure b", "on_success | absent a? | on_failure b?",
	}
	for _, a := range kinds {
		for _, b := range kinds {
			for _, c := range []string{"on_success", "on_failure", "always"} {
				want = append(want, a+" | "+b+" | "+c) // stages without "needs"
				for _, needs := range [][2]string{
					{"", ""}, {"a", ""}, {"a?", ""}, {"-", ""}, {"", "b"}, {"", "b?"}, {"a", "b"}, {"a", "a b"},
					{"a", "a b?"}, {"a?", "b?"}, {"-", "b"}, {"-", "b?"}, {"-", "a b"},
				} {
					jobs := []stagedJob{{"a", a, ""}, {"b", b, needs[0]}, {"c", c, needs[1]}}
					if compareGitLab(t, jobs) {
						want.converted(a, strings.TrimSpace(b+" "+needs[0]), strings.TrimSpace(c+" "+needs[1]))
					}
				}
			}
		}
	}
	want.check(t)
}

func compareGitLab(t *testing.T, jobs []stagedJob) bool {
	var blocking []string
	for _, j := range jobs {
		if j.kind == "manual" {
			blocking = append(blocking, j.name)
		}
	}
	var all []trial
	for _, tr := range trials() {
		if tr.pullRequest && !slices.ContainsFunc(jobs, func(j stagedJob) bool { return j.kind == "absent" }) {
			continue // the same as a push
		}
		if jobs[0].kind == "may fail" && tr.end("a") == fsm.Canceled && jobs[1].kind == "manual" {
			continue // a documented difference: allow_failure does not cover a canceled job, so b is not held
		}
		all = append(all, tr)
		if blocking != nil {
			tr.approve = blocking
			all = append(all, tr)
		}
	}
	text := fmt.Sprintf("stages: [a, b, c]\n%s%s%s", jobs[0], jobs[1], jobs[2])
	return compareJobs(t, files{gitlabFile: text}, all, func(tr trial) map[string]bool {
		return runOnGitLab(jobs, tr)
	})
}
