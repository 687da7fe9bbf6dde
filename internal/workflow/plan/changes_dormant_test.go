package plan

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestWorkflowWithADormantFailure(t *testing.T) {
	const own, filtered = dir + "/ci.yml", "{push: {paths: [api/**]}}"
	for name, tt := range map[string]struct {
		file, on, changed string
		starts, isIdle    bool
	}{
		"other files":    {"ci.yml", filtered, "README.md", false, true},
		"its filter":     {"ci.yml", filtered, "api/main.go", true, false},
		"its file":       {"ci.yml", filtered, own, true, false},
		"a called file":  {"ci.yml", filtered, dir + "/called.yml", true, false},
		"renamed file":   {"api.yml", filtered, dir + "/api.yml", true, false},
		"other branches": {"ci.yml", "{push: {branches: [dev], paths: [api/**]}}", own, false, false},
		"other events":   {"ci.yml", "pull_request", own, false, false},
	} {
		in := push(files{
			tt.file:      file(tt.on, "call: {uses: ./"+dir+"/called.yml}"),
			"called.yml": file("workflow_call", "test: {RUNS}"),
		})
		in.Work.Pending = map[string]pipeline.Changes{"ci/call/test": {}, own: {Paths: []string{"api/old.go"}}}
		in.Changed = func() ([]string, bool, error) { return []string{tt.changed}, true, nil }

		r := mustPlan(t, in)
		starts, isIdle := len(r.Jobs) > 0, slices.Contains(r.Subscriptions.IdleWorkflows(), own)
		if starts != tt.starts || isIdle != tt.isIdle {
			t.Errorf("%s: starts is %t, and idle %t", name, starts, isIdle)
		}
	}
}

// The branch compares the names with that of the failed job, which the push may have removed from the called file.
func TestEditListsTheCalledJobsAndRunsNone(t *testing.T) {
	in := push(files{
		"ci.yml":     file("{push: {paths: [api/**]}}", "call: {uses: ./"+dir+"/called.yml}", "publish: {RUNS}"),
		"called.yml": file("workflow_call", "test: {RUNS}"),
	})
	in.Work.Pending = map[string]pipeline.Changes{"ci/call/test": {}, "ci/call/gone": {}, "ci/publish": {}, dir + "/ci.yml": {}}
	in.Changed = func() ([]string, bool, error) { return []string{dir + "/called.yml"}, true, nil }

	jobs := runnable(t, in)
	equal(t, each(jobs, name), "ci/call/test; ci/publish")
	for _, j := range jobs {
		equal(t, j.Skip, noChange)
		equal(t, j.Changes, pipeline.Changes{Unrelated: true})
	}
}

func TestRerunRepeatsNoDependencyOfAJobThatCannotRun(t *testing.T) {
	in := push(files{"ci.yml": file("{push: {paths: [api/**]}}",
		"lint: {RUNS}", "deploy: {environment: staging, RUNS}", "release: {needs: deploy, if: github.ref_type == 'tag', RUNS}")})
	in.Changed = func() ([]string, bool, error) { return []string{"README.md"}, true, nil }
	in.Work.Pending = map[string]pipeline.Changes{
		"ci/lint": {Rerun: true}, "ci/deploy": {}, "ci/release": {Paths: []string{"api/main.go"}, Postponed: true},
	}

	jobs := runnable(t, in)
	equal(t, jobs[1].Skip, noChange)
	equal(t, jobs[2].Changes.Postponed, true)
}
