package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// filteredBranch plans the pushes to a branch with a real pipeline file. Commit N is named "N".
type filteredBranch struct {
	branchFixture
	file    *pipeline.File
	changed []string // the file that each commit changes

	generated string // the jobs that a generator writes
}

func newFilteredBranch(t *testing.T, jobs string) *filteredBranch {
	f := &filteredBranch{branchFixture: branchFixture{t, fsm.New()}, changed: []string{""}}
	f.setJobs(jobs)
	f.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	capacity := pipeline.Resources{CPU: 1000, Memory: 1 << 30}
	f.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Capacity: capacity}}})
	return f
}

// A condition that reads MESSAGE, which is empty, depends on the push.
const jobsHeader = "jobs:\n  .x: {env: {MESSAGE: '${NARWHAL_COMMIT_MESSAGE}'}, steps: [{command: x}]}\n"

func (f *filteredBranch) setJobs(jobs string) {
	var err error
	if f.file, err = pipeline.Read("", []byte(jobsHeader+jobs), pipeline.Options{}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *filteredBranch) commit(path string) fsm.BuildID {
	f.changed = append(f.changed, path)
	return f.push(fmt.Sprint(len(f.changed)-2), fmt.Sprint(len(f.changed)-1))
}

func (f *filteredBranch) planFile(b fsm.BuildID) { f.runPlan(fsm.JobID{Build: b}) }

func (f *filteredBranch) runPlan(id fsm.JobID) {
	w := Work(f.s, fsm.AttemptRef{Job: id})
	var from, to int
	if _, err := fmt.Sscan(w.Commit.Before+" "+w.Commit.SHA, &from, &to); err != nil {
		f.t.Fatal(err)
	}

	file := f.file
	if w.FollowUp != nil && w.FollowUp.Generator != nil {
		var err error
		if file, err = pipeline.ReadGenerated(w.FollowUp.Generator, pipeline.Options{}, nil); err != nil {
			f.t.Fatal(err)
		}
	}

	p, err := file.Plan(pipeline.Facts{
		Event: "push", Branch: "main", Pending: w.Pending, Changed: f.changed[from+1 : to+1], ChangedKnown: true,
		FollowUp: w.FollowUp,
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.end(id.Build, id.Seq, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: p.Jobs, FollowUp: p.FollowUp}})
}

// run runs the queued jobs of a build, and returns their names and those of the held jobs, without passed plans.
func (f *filteredBranch) run(b fsm.BuildID, failing string) string {
	var names []string
	for {
		jobs := slices.Collect(f.s.Jobs(b))
		i := slices.IndexFunc(jobs, func(j *fsm.Job) bool { return j.Status == fsm.Queued })
		if i < 0 {
			break
		}
		if jobs[i].IsFollowUp() && jobs[i].Name != failing {
			f.runPlan(jobs[i].ID)
			continue
		}

		o := fsm.Outcome{Status: fsm.Passed, Outputs: map[string]string{"targets": `["staging","production"]`}}
		if jobs[i].Spec.Generate != nil {
			var err error
			if o.Generated, err = pipeline.PackGenerated([]byte(jobsHeader + f.generated)); err != nil {
				f.t.Fatal(err)
			}
		}
		if jobs[i].Name == failing {
			o = fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}
		}
		f.end(b, uint32(i), o)
		names = append(names, jobs[i].Name)
	}
	for j := range f.s.Jobs(b) {
		if j.Status == fsm.Held {
			names = append(names, j.Name+"?")
		}
	}
	return strings.Join(names, " ")
}

// result returns the status of the branch whose newest build is id.
func (f *filteredBranch) result(id fsm.BuildID) fsm.Status {
	b, _ := f.s.Build(id)
	status, _ := f.s.BranchResult(b, b.Result())
	return status
}

func TestPathFiltersForgetNoChange(t *testing.T) {
	const (
		api = "  api: {extends: .x, when: {path: api}}\n"
		web = "  web: {extends: .x, when: {path: web}}\n"
	)
	type push struct{ path, failing, want string }
	for name, tt := range map[string]struct {
		jobs   string
		pushes []push
	}{
		"only the failed job runs again": {api + web, []push{
			{"api", "api", "api"}, {"web", "api", "api web"}, {"docs", "", "api"}, {"docs", "", ""},
		}},
		"a dependency failed": {"  test: {extends: .x}\n  deploy: {extends: .x, needs: [test], when: {path: api}}", []push{
			{"api", "test", "test"}, {"docs", "", "test deploy"}, {"docs", "", "test"},
		}},
		"a dependent failed": {api + "  deploy: {extends: .x, needs: [api]}", []push{
			{"api", "deploy", "api deploy"}, {"docs", "", "api deploy"}, {"docs", "", ""},
		}},
		"a dependency was skipped": {api + "  web: {extends: .x, needs: [api], when: {path: web}}", []push{
			{"web", "", ""}, {"api", "", "api web"}, {"api", "", "api"},
		}},
		"an allowed failure": {"  api: {extends: .x, allow_failure: true, when: {path: api}}", []push{
			{"api", "api", "api"}, {"docs", "", "api"}, {"docs", "", ""},
		}},
		"a held job with a filter": {api + "  deploy: {extends: .x, needs: [api], when: {path: api, manual: true}}", []push{
			{"api", "", "api deploy?"}, {"docs", "", "api deploy?"},
		}},
		"a held job without a filter": {api + "  deploy: {extends: .x, needs: [api], when: manual}", []push{
			{"api", "", "api deploy?"}, {"docs", "", ""},
		}},
		"a matrix": {`  m: {extends: .x, matrix: {d: [api, web]}, when: {path: "${matrix.d}"}}`, []push{
			{"api", "m (api)", "m (api)"}, {"docs", "", "m (api)"}, {"docs", "", ""},
		}},
		"a path that is not UTF-8": {api + web, []push{{"api/\xff", "api", "api"}, {"docs", "", "api"}}},
	} {
		f := newFilteredBranch(t, tt.jobs)
		for i, p := range tt.pushes {
			b := f.commit(p.path)
			f.planFile(b)
			if got := f.run(b, p.failing); got != p.want {
				t.Errorf("%s: push %d ran %q, want %q", name, i+1, got, p.want)
			}
		}
	}
}

func TestPendingChangesSurviveNewJobNames(t *testing.T) {
	const jobs = "  m: {extends: .x, when: {path: api}, %s}\n  m2: {extends: .x, when: {path: api}}"
	for _, tt := range []struct{ before, failing, after, want string }{
		{"matrix: {v: [1, 2]}", "m (1)", "matrix: {v: [1, 2]}", "m (1)"},
		{"matrix: {v: [1, 2]}", "m (1)", "matrix: {v: [1, 3]}", "m (1) m (3)"},
		{"matrix: {v: [1, 2]}", "m (1)", "matrix: {v: [2, 3]}", "m (2) m (3)"},
		{"matrix: {v: [1]}", "m (1)", "matrix: {v: [1], w: [a]}", "m (1, a)"},
		{"matrix: {v: [1]}", "m (1)", "", "m"},
		{"", "m", "parallel: 2", "m (1/2) m (2/2)"},
		{"parallel: 3", "m (3/3)", "parallel: 2", "m (1/2) m (2/2)"},
		{"parallel: 2", "m (1/2)", "parallel: 2", "m (1/2) m (2/2)"}, // the failed test may move to the other copy
	} {
		f := newFilteredBranch(t, fmt.Sprintf(jobs, tt.before))
		push := func(path, failing string) string {
			b := f.commit(path)
			f.planFile(b)
			return f.run(b, failing)
		}
		push("api", tt.failing)
		f.setJobs(fmt.Sprintf(jobs, tt.after))
		if got, later := push("narwhal.yml", ""), push("docs", ""); got != tt.want || later != "" {
			t.Errorf("from %q to %q: ran %q and then %q, want only %q", tt.before, tt.after, got, later, tt.want)
		}
	}
}

// Each copy of a parallel job that reads outputs has its own plan job, which may have passed in the previous push.
func TestPlaceholderPassesOnSharedChanges(t *testing.T) {
	f := newFilteredBranch(t, "  m: {extends: .x}")
	b := f.commit("docs")
	f.plan(b, pipeline.Job{
		Name: "m (2/2)", Of: "m", Deferred: &pipeline.Deferred{Job: "m (2/2)"}, Changes: pipeline.Changes{Paths: []string{"api"}},
	})
	w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: b, Seq: 1}})
	if !slices.Equal(w.Pending["m (2/2)"].Paths, []string{"api"}) {
		t.Errorf("the pending changes are %v", w.Pending)
	}
}

// A matrix that comes from outputs can have other values in a retry.
func TestRetryWithOtherValuesKeepsPendingChanges(t *testing.T) {
	const job = "  m: {extends: .x, when: {path: api}, matrix: {v: [%d]}}"
	f := newFilteredBranch(t, fmt.Sprintf(job, 1))
	first, _ := f.s.Build(f.commit("api"))
	f.planFile(first.ID)
	f.run(first.ID, "m (1)")
	f.setJobs(fmt.Sprintf(job, 2))
	f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "retry", Commit: first.Commit, RetryOf: first.ID}})
	f.planFile(first.ID + 1)
	f.run(first.ID+1, "m (2)")
	next := f.commit("docs")
	f.planFile(next)
	if got := f.run(next, ""); got != "m (2)" {
		t.Errorf("the next push ran %q, want m (2)", got)
	}
}

func TestRetryEndsPendingChanges(t *testing.T) {
	f := newFilteredBranch(t, "  api: {extends: .x, when: {path: api}}")
	retry := func(id fsm.BuildID) fsm.BuildID {
		b, _ := f.s.Build(id)
		f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint("retry", id), Commit: b.Commit, RetryOf: id}})
		b, _ = f.s.BuildByKey(fmt.Sprint("retry", id))
		return b.ID
	}
	build := func(b fsm.BuildID, failing, want string) fsm.BuildID {
		t.Helper()
		f.planFile(b)
		if got := f.run(b, failing); got != want {
			t.Errorf("build %d ran %q, want %q", b, got, want)
		}
		return b
	}
	first := build(f.commit("api"), "api", "api")
	second := build(f.commit("docs"), "api", "api")
	build(retry(first), "", "api")
	build(retry(second), "", "api") // although the first push has passed by now
	build(f.commit("docs"), "", "")
}

// A push may be deployed while the push that reverts it is planned, so that one is compared with both commits.
func TestUnplannedPushIsAnotherBase(t *testing.T) {
	f := &branchFixture{t, fsm.New()}
	f.push("a", "b")
	w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.push("b", "c")}})
	if w.Commit.Before != "a" || !slices.Equal(w.OtherBases, []string{"b"}) {
		t.Errorf("the bases are %q and %q, want a and b", w.Commit.Before, w.OtherBases)
	}
}

// A step's changes must wait for that step, without repeating the others.
func TestSkippedStepKeepsItsChanges(t *testing.T) {
	const job = `  ship:
    env: {READY: %q}
    steps:
      - {name: stage, command: x, when: {path: api}}
      - {name: release, command: x, when: {path: api, env: {READY: "yes"}}}`

	f := newFilteredBranch(t, fmt.Sprintf(job, "no"))
	for i, push := range []struct{ path, ready, want string }{
		{"api", "no", "stage"}, {"docs", "no", ""}, {"docs", "yes", "release"}, {"docs", "yes", ""},
	} {
		f.setJobs(fmt.Sprintf(job, push.ready))
		b := f.commit(push.path)
		f.planFile(b)
		f.run(b, "")

		got := ""
		j, _ := f.s.Job(fsm.JobID{Build: b, Seq: 1})
		for _, step := range j.Spec.Steps {
			if step.Skip == "" {
				got += step.Name
			}
		}
		if got != push.want {
			t.Errorf("push %d ran the steps %q, want %q", i+1, got, push.want)
		}
	}
}

func TestFailedJobRunsAfterItsDefinitionChanges(t *testing.T) {
	for after, want := range map[string]string{
		"  renamed: {extends: .x, when: {path: api}}": "renamed",
		"  api: {extends: .x, when: {path: other}}":   "api",
	} {
		f := newFilteredBranch(t, "  api: {extends: .x, when: {path: api}}")
		f.planFile(f.commit("api"))
		f.run(1, "api")

		f.setJobs(after)
		f.planFile(f.commit("narwhal.yml"))
		if got := f.run(2, ""); got != want {
			t.Errorf("%s: ran %q, want %q", after, got, want)
		}
	}
}

func TestSkippingAFailedJobKeepsTheBranchRed(t *testing.T) {
	const jobs = "  lint: {extends: .x}\n  api: {extends: .x, when: {path: api}, if: %q}"
	for condition, want := range map[string]fsm.Status{
		"env.MESSAGE == 'full'": fsm.Failed,

		// No push can run these again.
		"1 == 2":          fsm.Passed,
		"${{ false }}":    fsm.Passed,
		"false && 1 == 1": fsm.Passed,
	} {
		f := newFilteredBranch(t, fmt.Sprintf(jobs, "true"))
		f.planFile(f.commit("api"))
		f.run(1, "api")

		f.setJobs(fmt.Sprintf(jobs, condition))
		f.planFile(f.commit("docs"))
		f.run(2, "")

		if got := f.result(2); got != want {
			t.Errorf("if %s: the branch is %s, want %s", condition, got, want)
		}
	}
}

func TestRecreatedBranchIsNew(t *testing.T) {
	for name, order := range map[string][]string{
		"deleted when idle":      {"plan", "delete"},
		"deleted before a plan":  {"delete", "plan"},
		"deletion reported late": {"plan", "create", "delete"},
	} {
		f := newFilteredBranch(t, "  api: {extends: .x, when: {path: api}}")
		f.planFile(f.commit("api"))
		f.run(1, "")

		push := func(before, sha string) fsm.BuildID { return f.pushTo("fix", before, sha) }
		f.plan(push("", "2"), pipeline.Job{Name: "api", Skip: "no change"})
		last, before := push("2", "3"), ""

		for _, action := range order {
			switch action {
			case "plan":
				f.plan(last, pipeline.Job{Name: "api", Skip: "no change"})
			case "create":
				before = "4"
				f.plan(push("", before), pipeline.Job{Name: "api", Skip: "no change"})
			case "delete":
				f.apply(fsm.Command{DropSchedules: &fsm.DropSchedules{Repo: "acme/api", Branch: "fix", By: fsm.ByWebhook}})
			}
		}

		w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: push(before, "5")}})
		if _, isKnown := w.Pending["api"]; w.Commit.Before != "" || w.BaseBranch != "main" || w.BaseHead != "1" || !isKnown {
			t.Errorf("%s: the bases are %q and %q at %q, with %v, want those of main", name, w.Commit.Before, w.BaseBranch, w.BaseHead, w.Pending)
		}
	}
}

func TestJobSeesTheChangesOfPushesThatExcludedIt(t *testing.T) {
	const job = "  api: {extends: .x, when: {path: api, branch: %s}}"
	f := newFilteredBranch(t, fmt.Sprintf(job, "main"))
	for i, push := range []struct{ branch, path, want string }{
		{"main", "api", "api"}, {"frozen", "api", ""}, {"main", "narwhal.yml", "api"}, {"main", "docs", ""},
	} {
		f.setJobs(fmt.Sprintf(job, push.branch))
		b := f.commit(push.path)
		f.planFile(b)
		if got := f.run(b, ""); got != push.want {
			t.Errorf("push %d ran %q, want %q", i+1, got, push.want)
		}
	}
}

func TestNewManualJobDoesNotInheritTheFailureOfARenamedJob(t *testing.T) {
	f := newFilteredBranch(t, "  test: {extends: .x, when: {path: api}}")
	f.planFile(f.commit("api"))
	f.run(1, "test")

	f.setJobs("  unit: {extends: .x, when: {path: api}}\n  publish: {extends: .x, needs: [unit], when: manual}")
	f.planFile(f.commit("api"))
	f.run(2, "")

	if got := f.result(2); got != fsm.Passed {
		t.Errorf("the branch is %s", got)
	}
}

func TestUnrelatedJobDoesNotEndTheFailureOfARenamedJob(t *testing.T) {
	f := newFilteredBranch(t, "  deploy: {extends: .x, when: {path: api}}")
	f.planFile(f.commit("api"))
	f.run(1, "deploy")

	jobs := "  ship: {extends: .x, when: {path: api, manual: true}}"
	for _, added := range []string{"lint: {extends: .x}", "spell: {extends: .x, when: {path: docs}}"} {
		jobs += "\n  " + added
		f.setJobs(jobs)
		b := f.commit("docs")
		f.planFile(b)
		f.run(b, "")

		if got := f.result(b); got != fsm.Failed {
			t.Errorf("with %s, the branch is %s", added, got)
		}
	}
}

func TestCleanupSeesRevertedChangesOfItsPullRequest(t *testing.T) {
	f := newFilteredBranch(t, "  cleanup: {extends: .x, when: {event: pull_request, action: closed, path: api}}")
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api", SHA: "1",
		Event: fsm.EventPullRequest, Ref: "refs/pull/1/head", PullRequest: 1,
	}
	f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	f.plan(1, pipeline.Job{Name: "preview", Changes: pipeline.Changes{Paths: []string{"api"}}})

	c.SHA = "2"
	c.Action = activity.Closed
	c.Activity = &activity.Activity{Closed: true}
	_, _, _, pending := f.s.PathChanges(&fsm.Build{ID: 2, Commit: c}, &fsm.Job{})

	p, err := f.file.Plan(pipeline.Facts{Event: "pull_request", Action: c.Action, Pending: pending, ChangedKnown: true})
	if err != nil || p.Jobs[0].Skip != "" {
		t.Errorf("the plan is %+v, %v", p.Jobs, err)
	}
}

func TestDeclinedDeploymentIsOfferedAgain(t *testing.T) {
	const jobs = `  build: {extends: .x, when: {path: api}}
  gate: {extends: .x, needs: [build], when: manual}
  production: {extends: .x, needs: [gate], environment: production}
  staging: {extends: .x, needs: [build], environment: staging}`

	for name, tt := range map[string]struct{ between, want string }{
		"at once":                 {"", "build gate?"},
		"after an unrelated push": {"docs", "build gate?"},
		"after a newer request":   {"api", ""},
	} {
		f := newFilteredBranch(t, jobs)
		push := func(path string) (fsm.BuildID, string) {
			b := f.commit(path)
			f.planFile(b)
			return b, f.run(b, "")
		}

		first := f.commit("api")
		for _, env := range []string{"staging", "production"} {
			f.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: env}})
		}
		f.planFile(first)
		f.run(first, "")

		if tt.between != "" {
			push(tt.between)
		}
		f.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: first, Seq: 2}, By: "ann"}})

		b, got := push("docs")
		if _, later := push("docs"); got != tt.want || later != "" {
			t.Fatalf("%s: the next pushes ran %q and %q, want only %q", name, got, later, tt.want)
		}
		if got == "" {
			continue
		}

		f.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: b, Seq: 2}, Approve: true, By: "ann"}})
		if got := f.run(b, ""); got != "gate production" {
			t.Errorf("%s: the approval ran %q", name, got)
		}
	}
}

// build builds a commit that may deploy, and returns the result of run.
func (f *filteredBranch) build(path string) (fsm.BuildID, string) {
	b := f.commit(path)
	for _, env := range []string{"staging", "production"} {
		f.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: env}})
	}

	f.planFile(b)
	return b, f.run(b, "")
}

// decide approves or rejects the first held job of a build.
func (f *filteredBranch) decide(b fsm.BuildID, approve bool) {
	jobs := slices.Collect(f.s.Jobs(b))
	held := jobs[slices.IndexFunc(jobs, func(j *fsm.Job) bool { return j.Status == fsm.Held })]
	f.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: held.ID, Approve: approve, By: "ann"}})
}

func TestWaitingDeploymentRepeatsNoOther(t *testing.T) {
	const jobs = `  staging: {extends: .x, when: {path: api}, environment: staging}
  production: {extends: .x, needs: [staging], when: {path: api, manual: true}, environment: production}`

	for decision, want := range map[string]string{"pass": "", "fail": "staging production?", "reject": "staging production?"} {
		f := newFilteredBranch(t, jobs)
		first, _ := f.build("api")
		if _, got := f.build("docs"); got != "" {
			t.Fatalf("an unrelated push ran %q", got)
		}

		f.decide(first, decision != "reject")
		f.run(first, map[string]string{"fail": "production"}[decision])
		if _, got := f.build("docs"); got != want {
			t.Errorf("%s: the next push ran %q, want %q", decision, got, want)
		}
		if _, got := f.build("docs"); got != "" && decision != "fail" {
			t.Errorf("%s: a later push ran %q", decision, got)
		}
	}
}

func TestDeclinedJobOfAFollowUpPlanIsOfferedAgain(t *testing.T) {
	const generator = "  gen: {extends: .x, generate: {file: jobs.yml}%s}"
	const filter = ", when: {path: api}"

	for name, tt := range map[string]struct {
		jobs, generated string
		approveFirst    bool
		idle, want      string
	}{
		"a generator with a filter": {
			jobs: fmt.Sprintf(generator, filter), generated: "  ship: {extends: .x, when: manual}",
			want: "gen gen/ship?",
		},
		"a generated dependency with a filter": {
			jobs:      fmt.Sprintf(generator, ""),
			generated: "  build: {extends: .x" + filter + "}\n  ship: {extends: .x, needs: [build], when: manual}",
			idle:      "gen", want: "gen gen/build gen/ship?",
		},
		"a matrix that has partly passed": {
			jobs: "  build: {extends: .x" + filter + "}\n" +
				`  ship: {extends: .x, needs: [build], when: manual, matrix: {to: "${needs.build.outputs.targets}"}}`,
			approveFirst: true, want: "build ship (staging)? ship (production)?",
		},
	} {
		for _, pushesBetween := range []int{0, 1} {
			f := newFilteredBranch(t, tt.jobs)
			f.generated = tt.generated
			first, _ := f.build("api")
			if tt.approveFirst {
				f.decide(first, true)
				f.run(first, "")
			}

			for range pushesBetween {
				f.build("docs")
			}
			f.decide(first, false)

			_, got := f.build("docs")
			if _, later := f.build("docs"); got != tt.want || later != tt.idle {
				t.Errorf("%s, %d pushes between: the next ones ran %q and %q, want %q", name, pushesBetween, got, later, tt.want)
			}
		}
	}
}
