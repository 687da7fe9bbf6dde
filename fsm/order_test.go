package fsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

func TestEachJobIsComparedWithItsOwnDeployment(t *testing.T) {
	web := changed(deploys, func(j *pipeline.Job) { j.Name = "web" })
	skipped := changed(deploys, func(j *pipeline.Job) { j.Skip = "when" })

	env := newRollbackEnv(t, StateVersion)
	env.run(env.push("v2", "ab", skipped, web), Passed)
	env.wantStatus(env.push("v1", "a", deploys), Queued)

	renamed := newRollbackEnv(t, StateVersion)
	renamed.run(renamed.push("v2", "ab", web), Passed)
	renamed.wantRefused(renamed.push("v1", "a", deploys), "ab")
}

func TestJobThatWasMergedIntoAnotherNeedsARollback(t *testing.T) {
	web := changed(deploys, func(j *pipeline.Job) { j.Name = "web" })

	env := newRollbackEnv(t, StateVersion)
	env.run(env.push("v2", "ab", web), Passed)
	env.wantStatus(env.push("v1", "a", web, deploys), Errored)

	env = newRollbackEnv(t, StateVersion)
	older := env.start(env.push("v1", "a", web, deploys))
	env.wantWait(env.push("v2", "ab", web), older.Job)
}

func (env rollbackEnv) wantWait(id, other JobID) {
	env.t.Helper()
	if reason := env.OrderWait(env.job(id)); !strings.Contains(reason, other.String()) {
		env.t.Errorf("job %s has the reason %q, want it to wait for %s", id, reason, other)
	}

	for n := range env.Nodes() {
		assign := Command{AssignJob: &AssignJob{Job: id, N: 1, Node: n.ID, Incarnation: n.Incarnation}}
		if _, results := Apply(env.State, env.Index()+1, 1, []Command{assign}); !errors.Is(results[0].Err, ErrGroupFull) {
			env.t.Errorf("placing job %s: %v", id, results[0].Err)
		}
	}
}

func TestNewerDeploymentWaitsForARunningOne(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	older := env.start(env.push("main", "ab", deploys))
	env.run(env.push("unrelated", "ax", deploys), Passed)

	newer := env.push("main", "abc", deploys)
	env.wantWait(newer, older.Job)
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: older, Outcome: Outcome{Status: Passed}}})
	env.run(newer, Passed)
}

func TestRollbackEndsAfterAllEarlierWork(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	good := env.deploy("main", "a")
	running := env.start(env.push("main", "ab", deploys))
	tested := env.push("main", "abc", runsTests, deploysAfterTest)

	rollback := JobID{Build: env.must(env.retryJob(good, true)).Build, Seq: good.Seq}
	env.wantWait(rollback, running.Job)
	if env.job(running.Job).CanceledBy == "" {
		t.Error("the running deployment was not stopped")
	}

	env.must(Command{FinishAttempt: &FinishAttempt{Ref: running, Outcome: Outcome{Status: Passed}}})
	env.run(rollback, Passed)
	env.run(JobID{Build: tested.Build, Seq: 1}, Passed)
	env.wantStatus(tested, Canceled)
	env.wantStatus(env.push("main", "abcd", deploys), Queued)
}

func TestRollbackToAnotherBranchStopsEarlierWork(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	hotfix := env.deploy("release", "ax")
	running := env.start(env.push("main", "ab", deploys))

	env.wantWait(JobID{Build: env.must(env.retryJob(hotfix, true)).Build, Seq: hotfix.Seq}, running.Job)
}

func TestJobsOfADynamicMatrixDifferOnlyIfOneBuildHadBoth(t *testing.T) {
	job := func(names ...string) jobIdentity {
		return jobIdentity{names[0], "deploy", &CommitHistory{Jobs: append(names, "deploy")}}
	}

	if !job("deploy (v1)").mayBecome(job("deploy (v2)")) {
		t.Error("two versions count as two services")
	}
	if job("deploy (api)", "deploy (web)").mayBecome(job("deploy (web)")) {
		t.Error("two services count as one")
	}
}

func TestHeadThatNeedsARollbackIsNotGreen(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.deploy("main", "ab")
	forced := env.push("main", "a", deploys)
	env.wantStatus(forced, Errored)

	env.run(JobID{Build: env.must(env.retryJob(forced, true)).Build, Seq: forced.Seq}, Passed)
}

func TestLateWebhookOfAClosedPullRequestRunsNothing(t *testing.T) {
	env := newGrantEnv(t)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
	env.must(env.activityOf(EventPullRequest, activity.Closed))

	late := openPull(false)
	late.AddBuild.Commit.Action = activity.Synchronize
	env.finishPlan(env.must(late).Build, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}})
	if b := env.newest(); b.Cause != CauseSkipped {
		t.Errorf("the build is %s (%s)", b.Status, b.Cause)
	}
}

func TestPushDeploysAgainAfterRollbackOfAMergedJob(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	old := env.deploy("main", "a")
	env.run(env.push("main", "ab", changed(deploys, func(j *pipeline.Job) { j.Name = "all" })), Passed)
	env.run(JobID{Build: env.must(env.retryJob(old, true)).Build, Seq: old.Seq}, Passed)

	next, _ := env.Build(env.must(request(EventPush, mainRef, func(c *AddBuild) { c.Commit.SHA = "abc" })).Build)
	if _, _, _, pending := env.PathChanges(next, env.job(JobID{Build: next.ID})); !pending["all"].Rerun {
		t.Errorf("the next push has the changes %v", pending)
	}
}

func TestRetryAfterCleanupNeedsARollback(t *testing.T) {
	for job, want := range map[*pipeline.Job]error{&runsTests: ErrRollback, &skipsTests: nil} {
		env := newGrantEnv(t)
		opened := env.planAsking(openPull(false), "pull_request", runsTests)
		env.run(JobID{Build: opened.ID, Seq: 1}, Passed)
		closed := env.planAsking(env.activityOf(EventPullRequest, activity.Closed), "", *job)
		if want != nil {
			env.run(JobID{Build: closed.ID, Seq: 1}, Passed)
		}

		env.want(want, env.retry(opened, nil))
		env.must(env.retry(opened, func(c *AddBuild) { c.Rollback = true }))
		env.must(env.retry(closed, nil))
	}
}

func TestCleanupOfAnInvalidHeadRunsTheLastValidFiles(t *testing.T) {
	invalid := workflowJob("ci/workflow", func(j *pipeline.Job) {
		j.Workflow.Title = j.Workflow.File
		j.Workflow.Failure = "syntax error"
	})

	for job, want := range map[*pipeline.Job]string{&invalid: "a", &runsTests: "b"} {
		env := newGrantEnv(t)
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
		env.planAsking(openPull(false), "pull_request", runsTests)
		env.planAsking(request(EventPullRequest, pullRef, func(c *AddBuild) {
			c.Commit.PullRequest = 1
			c.Commit.Previous = "a"
			c.Commit.SHA = "b"
		}), "", *job)

		env.must(env.activityOf(EventPullRequest, activity.Closed, func(c *Commit) { c.SHA = "b" }))
		if got := env.newest().Commit.SHA; got != want {
			t.Errorf("after %s, the clean-up is of commit %s, want %s", job.Name, got, want)
		}
	}
}

func TestPushDoesNotCancelARollback(t *testing.T) {
	grouped := changed(deploys, func(j *pipeline.Job) {
		j.Concurrency = &pipeline.Concurrency{Group: "live", Limit: 1, CancelInProgress: true, PerBuild: true}
	})

	for _, job := range []pipeline.Job{grouped, heldInGroup(true, true), heldInGroup(false, true)} {
		env := newRollbackEnv(t, StateVersion)
		good := env.push("main", "a", job)
		env.run(good, Passed)
		env.run(env.push("main", "ab", job), Passed)

		rollback := JobID{Build: env.must(env.retryJob(good, true)).Build, Seq: good.Seq}
		next := env.push("main", "abc", job)
		env.wantStatus(rollback, Queued)

		env.run(rollback, Passed)
		env.run(next, Passed)
	}
}

func TestPushDoesNotTakeThePlaceOfAWaitingRollback(t *testing.T) {
	env, job := newRollbackEnv(t, StateVersion), heldInGroup(true, false)
	good := env.push("main", "a", job)
	env.run(good, Passed)
	tested := env.push("main", "ab", afterTests(job)...)
	env.start(JobID{Build: tested.Build, Seq: 1})

	rollback := JobID{Build: env.must(env.retryJob(good, true)).Build, Seq: good.Seq}
	replaced := env.push("main", "abc", job)
	env.push("main", "abcd", job)
	env.wantGateWait(rollback, "cd.yml")
	env.wantStatus(replaced, Canceled)
}

func TestFailureOfAnOlderBuildDoesNotUndoANewerDeployment(t *testing.T) {
	smoke := pipeline.Job{Name: "smoke", Needs: []string{"deploy"}}
	undo := pipeline.Job{Name: "undo", Needs: []string{"smoke"}, Environment: "production", When: pipeline.When{On: pipeline.OnFailure}}

	for isReplaced, want := range map[bool]Status{true: Canceled, false: Queued} {
		env := newRollbackEnv(t, StateVersion)
		older := env.push("main", "a", deploys, smoke, undo)
		env.run(JobID{Build: older.Build, Seq: 1}, Passed)

		newer := JobID{Build: env.push("main", "ab", deploys, smoke, undo).Build, Seq: 1}
		if isReplaced {
			env.run(newer, Passed)
		}

		env.run(JobID{Build: older.Build, Seq: 2}, Failed)
		env.wantStatus(older, want)
		if !isReplaced {
			env.wantWait(newer, env.start(older).Job)
		}
	}
}

// pushMatrix plans a dynamic matrix of deployments, and returns its first job.
func (env rollbackEnv) pushMatrix(sha string, services ...string) JobID {
	plan := env.push("main", sha, changed(deploys, func(j *pipeline.Job) { j.Deferred = &pipeline.Deferred{} }))

	var jobs []pipeline.Job
	for _, name := range services {
		jobs = append(jobs, pipeline.Job{Name: "deploy (" + name + ")", Of: "deploy", Environment: "production"})
	}
	env.passPlan(plan, jobs...)
	return JobID{Build: plan.Build, Seq: plan.Seq + 1}
}

func TestServicesOfADynamicMatrixDoNotReplaceEachOther(t *testing.T) {
	for wereTogether, want := range map[bool]Status{true: Queued, false: Errored} {
		for _, byRollback := range []bool{false, true} {
			env := newRollbackEnv(t, StateVersion)
			if wereTogether {
				first := env.pushMatrix("a", "api", "web")
				env.run(first, Passed)
				env.run(JobID{Build: first.Build, Seq: first.Seq + 1}, Passed)
			}

			good := env.pushMatrix("ab", "web")
			env.run(good, Passed)
			api := env.pushMatrix("abc", "api")
			if byRollback {
				env.must(env.retryJob(good, true))
			} else {
				env.run(env.pushMatrix("abcd", "web"), Passed)
			}
			env.wantStatus(api, want)
		}
	}
}
