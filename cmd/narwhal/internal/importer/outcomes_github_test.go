package importer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

const githubFile = ".github/workflows/ci.yml"

// githubFacts is what the condition of a job sees.
type githubFacts struct {
	pullRequest      bool
	success, failure bool              // of all direct and indirect dependencies
	result           map[string]string // of the direct ones
}

func (f githubFacts) has(result string) bool {
	return f.result["a"] == result || f.result["b"] == result
}

const onlyPullRequests = "github.event_name == 'pull_request'"

// githubConditions states when each "if" is true, in a run that is not canceled as a whole.
var githubConditions = map[string]func(f githubFacts) bool{
	"":                           func(f githubFacts) bool { return f.success },
	onlyPullRequests:             func(f githubFacts) bool { return f.success && f.pullRequest },
	"always()":                   func(githubFacts) bool { return true },
	"!cancelled()":               func(githubFacts) bool { return true },
	"failure()":                  func(f githubFacts) bool { return f.failure },
	"!success()":                 func(f githubFacts) bool { return !f.success },
	"success() || failure()":     func(f githubFacts) bool { return f.success || f.failure },
	"failure() || cancelled()":   func(f githubFacts) bool { return f.failure },
	"!failure() && !cancelled()": func(f githubFacts) bool { return !f.failure },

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
	want := idioms{
		"parallel | b | always() && needs.b.result == 'success'",
		"parallel | b | always() && needs.b.result == 'failure'",
		"parallel | a b | always() && contains(needs.*.result, 'failure')",
		"parallel | a b | success() || failure()",
		"b may fail | b | always() && needs.b.result == 'success'",
		"b optional | a b | always() && !contains(needs.*.result, 'failure')",
		"b optional | b | always() && needs.b.result != 'failure'",
		"chain | a b | always() && contains(needs.*.result, 'failure')",
		"chain | a b | always() && needs.b.result == 'success'",
		"b always | b | always() && needs.b.result == 'success'",
	}
	for shape, earlier := range before {
		for _, needs := range []string{"b", "a b"} {
			for _, condition := range []string{"", "always()", "!cancelled()", "failure()", "failure() || cancelled()",
				"!failure() && !cancelled()", "failure() && " + onlyPullRequests} {
				want = append(want, shape+" | "+needs+" | "+condition)
			}
			for condition := range githubConditions {
				jobs := append(earlier[:2:2], githubJob{name: "c", needs: strings.Fields(needs), condition: condition})
				text := fmt.Sprintf("on: [push, pull_request]\njobs:\n%s%s%s", jobs[0], jobs[1], jobs[2])
				all := slices.DeleteFunc(trials(), func(tr trial) bool { // a documented difference, which has a note
					return condition == "success() || failure()" && (tr.end("a") == fsm.Canceled || tr.end("b") == fsm.Canceled)
				})
				if compareJobs(t, files{githubFile: text}, all, func(tr trial) map[string]bool {
					return runOnGitHub(jobs, tr)
				}) {
					want.converted(shape, needs, condition)
				}
			}
		}
	}
	want.check(t)
}

// TestGitHubResultsThatCannotBeKept checks that each is reported in the line of the job c.
func TestGitHubResultsThatCannotBeKept(t *testing.T) {
	for _, keys := range []string{
		`if: "cancelled()", steps: [{run: make}]`,
		`if: "always() && needs.b.result == 'cancelled'", steps: [{run: make}]`,
		`if: "always() && needs.b.result != 'cancelled'", steps: [{run: make}]`,
		`if: "success() || failure()", steps: [{run: make}]`,
		`if: "success('b')", steps: [{run: make}]`,
		`if: "always()", steps: [{run: "echo ${{ needs.b.result }}"}]`,
		`if: "always()", env: {ALL: "${{ join(needs.*.result) }}"}, steps: [{run: make}]`,
		`if: "always()", steps: [{run: exit 1, if: "contains(needs.*.result, 'failure')"}]`,
		`steps: [{id: s, uses: nick-fields/retry@v3, with: {command: make, timeout_minutes: 1}}, ` +
			`{run: make, if: "steps.s.outcome == 'success'"}]`,
	} {
		text := "on: push\njobs:\n  c: {needs: b, runs-on: ubuntu-latest, " + keys + "}\n" +
			githubJob{name: "b"}.String() + "    concurrency: b\n"
		if result, _, err := convertText(t, nil, githubFile, text); err != nil || len(result.Problems) == 0 ||
			result.Problems[0].Pos.Line != 3 {
			t.Errorf("%s: error %v, problems %v; want one in line 3", keys, err, result.Problems)
		}
	}
}
