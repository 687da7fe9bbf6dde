package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// runFormat has the jobs of a test, of another workflow, and of the deployment that follows, in one file format.
type runFormat struct{ test, other, deploy pipeline.Job }

func runFormats() map[string]runFormat {
	deploy := workflowJob("cd/deploy", func(j *pipeline.Job) { j.Environment = deploys.Environment })
	return map[string]runFormat{
		"narwhal.yml": {runsTests, pipeline.Job{Name: "docs/site", Pipeline: "docs"}, deploys},
		"workflow":    {workflowJob("ci/test"), workflowJob("docs/site"), deploy},
	}
}

const testedSHA, laterSHA, headSHA = "aaaaaaaa", "bbbbbbbb", "cccccccc"

// planFollower plans the newest build, which follows a run, until it has jobs. The branch is at headSHA.
func (env trustEnv) planFollower(headMessage string, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	plan := &pipeline.Pipeline{Jobs: jobs, Subscriptions: activity.Subscriptions{{Event: activity.WorkflowRun}}}

	for b := env.newest(); b.Jobs == 1; b = env.newest() {
		o := Outcome{Plan: plan, Text: &CommitText{}, Ref: &RefCheck{Head: headSHA}}
		if b.Commit.SHA == headSHA {
			o.Text.Message = headMessage
		}
		env.finishPlan(b.ID, o)
	}
	return env.newest()
}

func (env trustEnv) wantCommit(b *Build, sha string) {
	env.t.Helper()
	if b.Commit.SHA != sha || b.TrustedEvent() == EventManual && b.Source.Rollback == nil {
		env.t.Errorf("build %d is of %s for the event %s, want %s", b.ID, b.Commit.SHA, b.TrustedEvent(), sha)
	}
}

// passCreating passes the first job of b, which has created some commits.
func (env trustEnv) passCreating(b *Build, commits ...string) {
	env.t.Helper()
	passed := Outcome{Status: Passed, Commits: commits}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: b.ID, Seq: 1}), Outcome: passed}})
}

func TestBuildAfterARunGetsTheNewestTestedCommit(t *testing.T) {
	type push func(trustEnv, runFormat)

	tested := func(previous, sha string, result Status) push {
		return func(env trustEnv, f runFormat) {
			b := env.planAsking(pushOfCommit(previous, sha), "workflow_run", f.test)
			if result != Running {
				env.run(JobID{Build: b.ID, Seq: 1}, result)
			}
		}
	}
	leftOut := func(previous, sha string) push {
		return func(env trustEnv, f runFormat) { env.planAsking(pushOfCommit(previous, sha), "workflow_run", f.other) }
	}
	unplanned := func(env trustEnv, _ runFormat) { env.must(pushOfCommit(testedSHA, headSHA)) }
	renamed := func(env trustEnv, f runFormat) {
		if w := f.test.Workflow; w != nil {
			f.test.Workflow = new(*w)
			f.test.Workflow.File = "renamed.yml"
		}
		tested(testedSHA, headSHA, Failed)(env, f)
	}
	skipped := func(env trustEnv, f runFormat) {
		plan := &pipeline.Pipeline{Jobs: []pipeline.Job{f.test}, Subscriptions: activity.Subscriptions{{Event: activity.WorkflowRun}}}
		env.finishPlan(env.must(pushOfCommit(testedSHA, headSHA)).Build, Outcome{Plan: plan, SkipMarker: "[skip ci]"})
	}
	passedInRetry := func(env trustEnv, f runFormat) {
		failed := env.planAsking(pushOfCommit(testedSHA, headSHA), "workflow_run", f.test)
		env.run(JobID{Build: failed.ID, Seq: 1}, Failed)

		retry := Command{AddBuild: &AddBuild{Key: "retry", Commit: failed.Commit, RetryOf: failed.ID}}
		env.run(JobID{Build: env.planAsking(retry, "workflow_run", f.test).ID, Seq: 1}, Passed)
	}

	laterFailed := tested(testedSHA, laterSHA, Failed)
	headFailed := tested(laterSHA, headSHA, Failed)
	for name, tt := range map[string]struct {
		later   []push
		created []string // by the run
		message string   // of the head
		want    string
	}{
		"the head has failed":        {later: []push{tested(testedSHA, headSHA, Failed)}, want: testedSHA},
		"the head is being tested":   {later: []push{tested(testedSHA, headSHA, Running)}, want: testedSHA},
		"the head has no plan yet":   {later: []push{unplanned}, want: testedSHA},
		"the head has no build yet":  {want: testedSHA},
		"the head follows a failure": {later: []push{laterFailed, leftOut(laterSHA, headSHA)}, want: testedSHA},
		"the head renames the file":  {later: []push{renamed}, want: testedSHA},
		"[skip ci] after a failure":  {later: []push{laterFailed}, message: "[skip ci]", want: testedSHA},
		"a bump after a failure":     {later: []push{laterFailed}, created: []string{headSHA}, want: testedSHA},
		"the bump has failed":        {later: []push{tested(testedSHA, headSHA, Failed)}, created: []string{headSHA}, want: testedSHA},

		"a push in between has passed":     {later: []push{tested(testedSHA, laterSHA, Passed), headFailed}, want: laterSHA},
		"a push in between needs no test":  {later: []push{leftOut(testedSHA, laterSHA), headFailed}, want: laterSHA},
		"a bump in between has no webhook": {later: []push{headFailed}, created: []string{laterSHA}, want: laterSHA},

		"[skip ci] without a build":      {message: "[skip ci]", want: headSHA},
		"[skip ci] without a plan":       {later: []push{unplanned}, message: "[skip ci]", want: headSHA},
		"the head has passed":            {later: []push{laterFailed, tested(laterSHA, headSHA, Passed)}, want: headSHA},
		"the head has passed in a retry": {later: []push{passedInRetry}, want: headSHA},
		"the head needs no test":         {later: []push{leftOut(testedSHA, headSHA)}, want: headSHA},
		"the head has [skip ci]":         {later: []push{skipped}, want: headSHA},
		"the run has created the head":   {created: []string{headSHA}, want: headSHA},
	} {
		for format, f := range runFormats() {
			t.Run(name+"/"+format, func(t *testing.T) {
				env := newRollbackEnv(t, StateVersion)
				first := env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test)
				for _, push := range tt.later {
					push(env.trustEnv, f)
				}

				env.passCreating(first, tt.created...)
				b := env.planFollower(tt.message, f.deploy)
				env.wantCommit(b, tt.want)
				env.run(JobID{Build: b.ID, Seq: 1}, Passed)
			})
		}
	}
}

// endRunLate ends a run after a later push has got a result.
func endRunLate(t *testing.T, f runFormat, own, later Status) trustEnv {
	env := newRollbackEnv(t, StateVersion).trustEnv
	first := env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test)
	second := env.planAsking(pushOfCommit(testedSHA, headSHA), "workflow_run", f.test)
	env.run(JobID{Build: second.ID, Seq: 1}, later)
	env.run(JobID{Build: first.ID, Seq: 1}, own)
	return env
}

func TestBuildAfterAFailedRunGetsTheHead(t *testing.T) {
	for _, f := range runFormats() {
		env := endRunLate(t, f, Failed, Failed)
		env.wantCommit(env.planFollower("", f.other), headSHA)
	}
}

// No push runs the workflow in between, so the first one of the chain decides.
func TestBuildAfterAChainOfRunsGetsNoUntestedCommit(t *testing.T) {
	for _, f := range runFormats() {
		for later, want := range map[Status]string{Passed: headSHA, Failed: testedSHA} {
			env := endRunLate(t, f, Passed, later)
			env.run(JobID{Build: env.planFollower("", f.other).ID, Seq: 1}, Passed)
			env.wantCommit(env.planFollower("", f.deploy), want)
		}
	}
}

func TestRetryAfterARunKeepsItsCommit(t *testing.T) {
	f := runFormats()["workflow"]
	env := newRollbackEnv(t, StateVersion).trustEnv
	env.passCreating(env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test), headSHA)
	follower := env.planFollower("", f.deploy)
	env.run(JobID{Build: follower.ID, Seq: 1}, Failed)

	push := env.planAsking(pushOfCommit(testedSHA, headSHA), "workflow_run", f.test)
	env.run(JobID{Build: push.ID, Seq: 1}, Failed)

	env.must(Command{AddBuild: &AddBuild{Key: "retry", Commit: follower.Commit, RetryOf: follower.ID}})
	env.wantCommit(env.planFollower("", f.deploy), headSHA)
}

func TestBuildAfterARollbackGetsItsCommit(t *testing.T) {
	for _, f := range runFormats() {
		for want, created := range map[string][]string{testedSHA: nil, laterSHA: {laterSHA}} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			first := env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test)
			env.passCreating(first, created...)
			env.planAsking(pushOfCommit(testedSHA, laterSHA), "workflow_run", f.other)
			env.passCreating(env.planAsking(pushOfCommit(laterSHA, headSHA), "workflow_run", f.test))
			env.run(JobID{Build: env.planFollower("", f.deploy).ID, Seq: 1}, Passed)

			rollback := Command{AddBuild: &AddBuild{Key: "rollback", Commit: first.Commit, RetryOf: first.ID, Rollback: true, By: "ann"}}
			env.passCreating(env.planAsking(rollback, "workflow_run", f.test))

			b := env.planFollower("", f.deploy)
			env.wantCommit(b, want)
			env.wantJobs(b.ID, Queued)
		}
	}
}
