package importer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

const githubFile = ".github/workflows/ci.yml"

// githubFacts is what the condition of a job sees.
type githubFacts struct {
	pullRequest      bool
	success, failure bool              // of all direct and indirect dependencies
	canceled         bool              // one of those was canceled, which takes the cancellation of the run at GitHub
	result           map[string]string // of the direct ones
}

// has reports whether needs.*.result has a value. That includes the failure of an indirect dependency.
func (f githubFacts) has(result string) bool {
	return result == "failure" && f.failure || f.result["a"] == result || f.result["b"] == result
}

const onlyPullRequests = "github.event_name == 'pull_request'"

// githubConditions states when each "if" is true.
var githubConditions = map[string]func(f githubFacts) bool{
	"":                           func(f githubFacts) bool { return f.success },
	onlyPullRequests:             func(f githubFacts) bool { return f.success && f.pullRequest },
	"always()":                   func(githubFacts) bool { return true },
	"!cancelled()":               func(f githubFacts) bool { return !f.canceled },
	"failure()":                  func(f githubFacts) bool { return f.failure },
	"!success()":                 func(f githubFacts) bool { return !f.success },
	"success() || failure()":     func(f githubFacts) bool { return f.success || f.failure },
	"failure() || cancelled()":   func(f githubFacts) bool { return f.failure || f.canceled },
	"!failure() && !cancelled()": func(f githubFacts) bool { return !f.failure && !f.canceled },

	"failure() && " + onlyPullRequests: func(f githubFacts) bool { return f.failure && f.pullRequest },
	"success() || " + onlyPullRequests: func(f githubFacts) bool { return f.success || f.pullRequest },

	"needs.b.result == 'failure'":              func(githubFacts) bool { return false },
	"always() && needs.b.result == 'success'":  func(f githubFacts) bool { return f.result["b"] == "success" },
	"always() && needs.b.result == 'failure'":  func(f githubFacts) bool { return f.result["b"] == "failure" },
	"always() && needs.b.result == 'skipped'":  func(f githubFacts) bool { return f.result["b"] == "skipped" },
	"always() && needs.b.result != 'failure'":  func(f githubFacts) bool { return f.result["b"] != "failure" },
	"always() && needs.b.result != 'success'":  func(f githubFacts) bool { return f.result["b"] != "success" },
	"failure() && needs.b.result == 'failure'": func(f githubFacts) bool { return f.result["b"] == "failure" },

	"!failure() && needs['b'].result == 'Success'": func(f githubFacts) bool {
		return !f.failure && f.result["b"] == "success"
	},
	"always() && contains(needs.*.result, 'failure')":  func(f githubFacts) bool { return f.has("failure") },
	"always() && !contains(needs.*.result, 'failure')": func(f githubFacts) bool { return !f.has("failure") },
	"always() && contains(needs.*.result, 'success')":  func(f githubFacts) bool { return f.has("success") },
}

type githubJob struct {
	name, condition string
	needs           []string
	mayFail         bool
}

func (j githubJob) String() string {
	text := fmt.Sprintf("  %s:\n    runs-on: ubuntu-latest\n    continue-on-error: %t\n    steps: [{run: make}]\n",
		j.name, j.mayFail)
	if j.needs != nil {
		text += "    needs: " + flowList(j.needs) + "\n"
	}
	if j.condition != "" {
		text += "    if: ${{ " + j.condition + " }}\n"
	}
	return text
}

// runOnGitHub returns the jobs that GitHub runs. Each job must follow its dependencies.
func runOnGitHub(jobs []githubJob, tr trial) map[string]bool {
	ran, results, ancestors := map[string]bool{}, map[string]string{}, map[string][]string{}
	for _, j := range jobs {
		f := githubFacts{pullRequest: tr.pullRequest, success: true, result: map[string]string{}}
		for _, need := range j.needs {
			f.result[need] = results[need]
			ancestors[j.name] = slices.Concat(ancestors[j.name], ancestors[need], []string{need})
		}
		for _, other := range ancestors[j.name] {
			f.success, f.failure = f.success && results[other] == "success", f.failure || results[other] == "failure"
			f.canceled = f.canceled || results[other] == "cancelled"
		}
		if !githubConditions[j.condition](f) {
			results[j.name] = "skipped"
			continue
		}
		ran[j.name], results[j.name] = true, "success"
		if end := tr.end(j.name); end == fsm.Canceled {
			results[j.name] = "cancelled"
		} else if end == fsm.Failed && !j.mayFail {
			results[j.name] = "failure"
		}
	}
	return ran
}

func TestGitHubJobOutcomes(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	a, b := githubJob{name: "a"}, githubJob{name: "b", needs: []string{"a"}}
	before := map[string][]githubJob{
		"parallel":        {a, {name: "b"}},
		"b optional":      {a, {name: "b", condition: onlyPullRequests}},
		"b may fail":      {a, {name: "b", mayFail: true}},
		"chain":           {a, b},
		"a optional":      {{name: "a", condition: onlyPullRequests}, b},
		"optional middle": {a, {name: "b", needs: b.needs, condition: onlyPullRequests}},
		"b always":        {{name: "a", condition: onlyPullRequests}, {name: "b", needs: b.needs, condition: "always()"}},
		"b on failure":    {a, {name: "b", needs: b.needs, condition: "failure()"}},
	}
	for shape, earlier := range before {
		for _, needs := range []string{"b", "a b"} {
			for condition := range githubConditions {
				jobs := append(earlier[:2:2], githubJob{name: "c", needs: strings.Fields(needs), condition: condition})
				text := fmt.Sprintf("on: [push, pull_request]\njobs:\n%s%s%s", jobs[0], jobs[1], jobs[2])
				if !compareJobs(t, files{githubFile: text}, trials(), func(tr trial) map[string]bool { return runOnGitHub(jobs, tr) }) {
					t.Errorf("not converted: %s | %s | %s", shape, needs, condition)
				}
			}
		}
	}
}
