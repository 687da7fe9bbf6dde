package sched

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestSkippedJobRunsWithItsDependenciesOnceItsConditionHolds(t *testing.T) {
	const jobs = `  test: {extends: .x, when: {path: api}}
  gate: {extends: .x, if: %s}
  deploy: {extends: .x, needs: [test, gate], if: %s, %s}`
	const yes, no = "1 == 1", "1 == 2"

	for _, filter := range []string{"when: {path: api}", ""} {
		f := newFilteredBranch(t, "  first: {extends: .x}")
		f.planFile(f.commit("docs"))

		for i, push := range []struct{ gate, deploy, path, want string }{
			{yes, no, "api", "test gate"}, {yes, no, "docs", "gate"}, {no, yes, "docs", ""},
			{yes, yes, "docs", "test gate deploy"}, {yes, yes, "docs", "gate"},
		} {
			f.setJobs(fmt.Sprintf(jobs, push.gate, push.deploy, filter))
			b := f.commit(push.path)
			f.planFile(b)
			if got := f.run(b, ""); got != push.want {
				t.Errorf("%q: push %d ran %q, want %q", filter, i+1, got, push.want)
			}
		}
	}
}

func TestSkippedJobRunsWithTheDependenciesThatItsConditionRequires(t *testing.T) {
	const jobs = `  test: {extends: .x, when: {path: api}}
  migrate: {extends: .x, when: {path: api}}
  deploy:
    extends: .x
    needs: [test, migrate]
    if: always() && needs.test.result == 'success' && needs.migrate.result != 'failure' && 1 == %d`

	f := newFilteredBranch(t, fmt.Sprintf(jobs, 2))
	f.planFile(f.commit("api"))
	f.run(1, "")

	f.setJobs(fmt.Sprintf(jobs, 1))
	f.planFile(f.commit("docs"))
	if got := f.run(2, "plan deploy"); got != "test plan deploy" {
		t.Errorf("ran %q, want test and the plan of deploy", got)
	}
}

func TestJobsWithOppositeConditionsDoNotStartEachOther(t *testing.T) {
	const jobs = `  test: {extends: .x, when: {path: api}}
  even: {extends: .x, needs: [test], if: 0 == %d}
  odd: {extends: .x, needs: [test], if: 1 == %[1]d}`

	f := newFilteredBranch(t, fmt.Sprintf(jobs, 0))
	for i, push := range []struct{ path, want string }{{"api", "test even"}, {"docs", "test odd"}, {"docs", ""}} {
		f.setJobs(fmt.Sprintf(jobs, i%2))
		b := f.commit(push.path)
		f.planFile(b)
		if got := f.run(b, ""); got != push.want {
			t.Errorf("push %d ran %q, want %q", i+1, got, push.want)
		}
	}
}

func TestPostponedJobs(t *testing.T) {
	const (
		test   = "  lint: {extends: .x}\n  test: {extends: .x, when: {path: api}}\n"
		direct = test + "  deploy: {extends: .x, needs: [test], if: (env.MESSAGE == '') == %t}"
		gated  = test + "  gate: {extends: .x, if: (env.MESSAGE == '') == %t}\n  deploy: {extends: .x, needs: [test, gate]}"
		both   = test + "  web: {extends: .x, when: {path: web}}\n  deploy: {extends: .x, needs: [test, web], if: (env.MESSAGE == '') == %t}"
	)
	type push struct {
		holds               bool
		path, failing, want string // without a path, the last build is retried
		result              fsm.Status
	}

	for name, tt := range map[string]struct {
		jobs   string
		pushes []push
	}{
		"the condition is that of a dependency": {gated, []push{
			{false, "api", "", "lint test", fsm.Passed},
			{true, "docs", "deploy", "lint test gate deploy", fsm.Failed},
			{false, "docs", "", "lint test", fsm.Failed},
			{true, "docs", "", "lint test gate deploy", fsm.Passed},
			{true, "docs", "", "lint gate", fsm.Passed},
		}},
		"a failure stays": {direct, []push{
			{true, "api", "deploy", "lint test deploy", fsm.Failed},
			{false, "docs", "", "lint test", fsm.Failed},
		}},
		"a retry has run it": {direct, []push{
			{false, "api", "", "lint test", fsm.Passed},
			{true, "", "", "lint test deploy", fsm.Passed},
			{true, "docs", "", "lint", fsm.Passed},
		}},
		"a filter would have skipped it anyway": {both, []push{
			{false, "api", "", "lint test", fsm.Passed},
			{true, "docs", "", "lint", fsm.Passed},
		}},
	} {
		f := newFilteredBranch(t, test)
		var id fsm.BuildID
		for i, push := range tt.pushes {
			if last, _ := f.s.Build(id); push.path == "" {
				f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "retry", Commit: last.Commit, RetryOf: id}})
				id++
			} else {
				id = f.commit(push.path)
			}

			f.setJobs(fmt.Sprintf(tt.jobs, push.holds))
			f.planFile(id)
			if got := f.run(id, push.failing); got != push.want || f.result(id) != push.result {
				t.Errorf("%s: build %d ran %q and left the branch %s, want %+v", name, i+1, got, f.result(id), push)
			}
		}
	}
}

func TestPostponedJobRepeatsNoDeployment(t *testing.T) {
	const jobs = `  test: {extends: .x, when: {path: api}}
  deploy: {extends: .x, needs: [test], environment: staging}
  late: {extends: .x, if: true == %t, %s}`

	for keys, want := range map[string]string{
		"needs: [test]":                            "test late",
		"needs: [test], environment: production":   "test late",
		"needs: [deploy]":                          "",
		"needs: [deploy], environment: production": "test deploy late",
	} {
		f := newFilteredBranch(t, fmt.Sprintf(jobs, false, keys))
		f.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://example.org/acme/api", By: "ann"}})
		for _, name := range []string{"staging", "production"} {
			f.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: name}})
		}

		for i, push := range []struct{ path, want string }{
			{"api", "test deploy"}, {"docs", want}, {"docs", ""}, {"api", "test deploy late"},
		} {
			b := f.commit(push.path)
			f.planFile(b)
			if got := f.run(b, ""); got != push.want {
				t.Errorf("%s: push %d ran %q, want %q", keys, i+1, got, push.want)
			}
			f.setJobs(fmt.Sprintf(jobs, true, keys))
		}
	}
}
