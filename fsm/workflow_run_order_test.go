package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// wantRefusedBuild checks that b was canceled without jobs, and that it names the command that runs it.
func (env trustEnv) wantRefusedBuild(b *Build) {
	env.t.Helper()
	advice := fmt.Sprintf("`narwhal retry %d --rollback`", b.ID)
	if b.Status != Canceled || b.Jobs != 1 || !strings.Contains(b.Message, advice) {
		env.t.Errorf("build %d is %s with %d jobs and the message %q, want a refusal", b.ID, b.Status, b.Jobs-1, b.Message)
	}
}

// passOutOfOrder passes the run of b and then that of a. The build after b's run has the given jobs, and its first one
// passes.
func passOutOfOrder(env trustEnv, f runFormat, jobs ...pipeline.Job) {
	older := env.askAfter(pushOfCommit("", "a"), f.test, "ci", pipelineFileName, "docs")
	env.passCreating(env.askAfter(pushOfCommit("a", "b"), f.test, "ci", pipelineFileName, "docs"))

	newer := env.planFollower(linearBranch{"a", "b"}, jobs...)
	env.passCreating(newer)
	env.passCreating(older)
}

// f.other has no environment, so nothing else keeps it from publishing the older commit.
func TestBuildAfterAnOlderRunNeedsARollback(t *testing.T) {
	branch := linearBranch{"a", "b"}
	for _, f := range runFormats() {
		onFailure := changed(f.deploy, afterJobs(f.other.Name))
		onFailure.When.On = pipeline.OnFailure
		if f.other.Workflow != nil {
			onFailure = workflowJob("docs/alert", afterJobs(f.other.Name), func(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.Failed })
		}

		for _, jobs := range [][]pipeline.Job{{f.other}, {f.other, f.deploy}, {f.other, onFailure}} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			passOutOfOrder(env, f, jobs...)

			refused := env.planFollower(branch, jobs...)
			env.wantRefusedBuild(refused)
			env.wantCommit(refused, "a") // the retry of an archived build keeps its commit

			env.must(retryOfBuild(refused, false))
			env.wantRefusedBuild(env.planFollower(branch, jobs...))

			rollback := retryOfBuild(refused, true)
			rollback.AddBuild.Key = "rollback"
			env.must(rollback)

			b := env.planFollower(branch, jobs...)
			env.wantCommit(b, "a")
			if _, j := env.first(b.ID); j.Status != Queued {
				t.Errorf("the rollback's first job is %s", j.Status)
			}
		}
	}
}

// Otherwise no build would deploy that service.
func TestBuildAfterAnOlderRunKeepsAJobThatTheNewerOneLacks(t *testing.T) {
	for _, f := range runFormats() {
		skipped := changed(f.deploy, func(j *pipeline.Job) { j.Skip = "its condition is false" })
		undecided := changed(f.deploy, func(j *pipeline.Job) {
			j.Needs = []string{f.other.Name, "slow"}
			j.Deferred = &pipeline.Deferred{Job: j.Name}
		})

		for _, jobs := range [][]pipeline.Job{{f.other}, {f.other, skipped}, {f.other, {Name: "slow"}, undecided}} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			passOutOfOrder(env, f, jobs...)

			b := env.planFollower(linearBranch{"a", "b"}, f.deploy)
			env.wantCommit(b, "a")
			env.wantJobs(b.ID, Queued)
		}
	}
}

// One job can deploy the service that its run names.
func TestBuildAfterAnOlderRunOfAnotherWorkflow(t *testing.T) {
	branch := linearBranch{"a", "b"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		older := env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)
		env.passCreating(env.planAsking(pushOfCommit("a", "b"), "workflow_run", f.other))

		generic := workflowJob("cd/publish")
		env.passCreating(env.planFollower(branch, generic))
		env.passCreating(older)

		b := env.planFollower(branch, generic)
		env.wantCommit(b, "a")
		env.wantJobs(b.ID, Queued)
	}
}

func TestRetryOfARunAfterARollbackToIt(t *testing.T) {
	branch := linearBranch{"a", "b", "c"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		first := deployTwice(env, branch, f)
		env.passCreating(env.planAsking(retryOfBuild(first, true), "workflow_run", f.test))
		env.passCreating(env.planFollower(branch, f.deploy))

		again := retryOfBuild(first, false)
		again.AddBuild.Key = "again"
		env.passCreating(env.planAsking(again, "workflow_run", f.test))

		b := env.planFollower(branch, f.deploy)
		env.wantCommit(b, "a")
		env.wantJobs(b.ID, Queued)
	}
}

func TestBuildAfterARunThatBeganBeforeARollback(t *testing.T) {
	branch := linearBranch{"a", "b", "c"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		first := env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)
		env.passCreating(first)
		env.passCreating(env.planFollower(branch[:1], f.other))

		late := env.planAsking(pushOfCommit("a", "b"), "workflow_run", f.test)
		head := env.planAsking(pushOfCommit("b", "c"), "workflow_run", f.test)
		env.passCreating(env.planAsking(retryOfBuild(first, true), "workflow_run", f.test))
		env.passCreating(env.planFollower(branch, f.other))

		for _, run := range []*Build{late, head} {
			env.passCreating(run)
			env.wantRefusedBuild(env.planFollower(branch, f.other))
		}
	}
}

func TestRollbackWhoseRunEndsAfterThatOfANewPush(t *testing.T) {
	branch := linearBranch{"a", "b"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		first := env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)
		env.passCreating(first)
		env.passCreating(env.planFollower(branch[:1], f.other))

		rollback := env.planAsking(retryOfBuild(first, true), "workflow_run", f.test)
		env.passCreating(env.planAsking(pushOfCommit("a", "b"), "workflow_run", f.test))
		env.passCreating(env.planFollower(branch, f.other))

		env.passCreating(rollback)
		env.wantRefusedBuild(env.planFollower(branch, f.other))
	}
}

// The newer build has skipped the second service, so the late one runs that and what it needs.
func TestBuildAfterAnOlderRunDoesNotRepeatAJobOfTheNewerOne(t *testing.T) {
	for _, f := range runFormats() {
		named := func(name string, needs ...string) pipeline.Job {
			return changed(f.other, func(j *pipeline.Job) { j.Name, j.Needs = "docs/"+name, needs })
		}
		changes, first, second := named("changes"), named("first", "docs/changes"), named("second", "docs/changes")

		env := newRollbackEnv(t, StateVersion).trustEnv
		passOutOfOrder(env, f, changes, first, changed(second, func(j *pipeline.Job) { j.Skip = "its condition is false" }))

		b := env.planFollower(linearBranch{"a", "b"}, changes, first, second)
		env.passCreating(b)
		env.wantJobs(b.ID, Passed, Canceled, Queued)

		refused, _ := env.Job(JobID{Build: b.ID, Seq: 2})
		if advice := fmt.Sprintf("`narwhal retry %s --rollback`", refused.ID); !strings.Contains(refused.Message, advice) {
			t.Errorf("the message is %q, want %s", refused.Message, advice)
		}

		rollback := retryOfBuild(b, true)
		rollback.AddBuild.RetryJob = refused.ID.Seq
		env.must(rollback)
		env.wantJobs(b.ID, Passed, Queued, Queued)
	}
}

// The head no longer has the job, so only the late build can deploy that service.
func TestBuildAfterAnOlderRunIsComparedWithItsOwnJobs(t *testing.T) {
	branch := linearBranch{"a", "b"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		passOutOfOrder(env, f, f.other)

		ofHead := &pipeline.Pipeline{Jobs: []pipeline.Job{f.other}}
		for late := env.newest(); env.newest().Commit.SHA != "a"; {
			env.finishPlan(late.ID, Outcome{Plan: ofHead, History: branch.historyOf("b"), Ref: &RefCheck{Head: "b"}})
		}
		env.wantJobs(env.planFollower(branch, f.deploy).ID, Queued)
	}
}

// The run of another ref leaves the build at the head, so its files are not older.
func TestBuildOfTheHeadAfterAnOlderRunIsNotLate(t *testing.T) {
	pushOfTopic := func(previous, sha string) Command {
		return request(EventPush, "refs/heads/topic", func(a *AddBuild) { a.Commit.Previous, a.Commit.SHA = previous, sha })
	}

	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		env.passCreating(env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test))
		older := env.planAsking(pushOfTopic("a", "x"), "workflow_run", f.test)

		for _, run := range []*Build{env.planAsking(pushOfTopic("x", "y"), "workflow_run", f.test), older} {
			env.passCreating(run)
			env.wantJobs(env.planFollower(linearBranch{"a"}, f.other).ID, Queued)
		}
	}
}

func TestOvertakenBuildAfterARunDoesNotPublishLast(t *testing.T) {
	for _, f := range runFormats() {
		named := func(name string, needs ...string) pipeline.Job {
			return changed(f.other, func(j *pipeline.Job) { j.Name, j.Needs = "docs/"+name, needs })
		}
		jobs := []pipeline.Job{named("build"), named("publish", "docs/build"), f.deploy}

		for hasPublished, want := range map[bool]Status{true: Canceled, false: Queued} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			env.passCreating(env.askAfter(pushOfCommit("", "a"), f.test, "ci", pipelineFileName))
			older := env.planFollower(linearBranch{"a"}, jobs...)
			env.run(JobID{Build: older.ID, Seq: 3}, Passed)

			env.passCreating(env.askAfter(pushOfCommit("a", "b"), f.test, "ci", pipelineFileName))
			newer := env.planFollower(linearBranch{"a", "b"}, jobs...)
			if hasPublished {
				env.passCreating(newer)
				env.run(JobID{Build: newer.ID, Seq: 2}, Passed)
			}

			env.passCreating(older)
			env.wantJobs(older.ID, Passed, want, Passed)
		}
	}
}

// The second service needs the job, but the job would replace what the newer build has published.
func TestBuildAfterAnOlderRunDoesNotPublishForAnotherService(t *testing.T) {
	f := runFormats()["narwhal.yml"]
	image := changed(f.other, func(j *pipeline.Job) { j.Secrets = []string{"KEY"} })
	second := changed(f.other, func(j *pipeline.Job) { j.Name, j.Needs = "docs/second", []string{image.Name} })

	env := newRollbackEnv(t, StateVersion).trustEnv
	env.storeSecrets("KEY")
	passOutOfOrder(env, f, image)

	late := env.newest()
	env.planFollower(linearBranch{"a", "b"}, image, second)
	env.wantJobs(late.ID, Errored, Canceled)
}
