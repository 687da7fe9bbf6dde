package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func newRunEnv(t *testing.T) trustEnv {
	env := newGrantEnv(t)
	env.configure("acme/api", settingWorkflows, "true", "")
	return env
}

// pushNewBranch adds a build that depends on no other.
func (env trustEnv) pushNewBranch() BuildID {
	return env.must(request(EventPush, fmt.Sprint("refs/heads/b", env.Index()), nil)).Build
}

// planRuns ends a build's plan job. As a node does, it identifies the runs by the build's reservation.
func (env trustEnv) planRuns(id BuildID, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	b, _ := env.Build(id)
	for _, j := range jobs {
		run := b.Numbering.Identify(uint64(id), int(j.Name[0]-'a'), j.Workflow.File)
		j.Workflow.RunID = run.ID
		j.Workflow.RunNumber = run.Number
	}

	o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: jobs}}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})
	b, _ = env.Build(id)
	return b
}

// wantRuns checks a build's runs, each in the form "NAME #NUMBER.ATTEMPT STATUS".
func (env trustEnv) wantRuns(id BuildID, want string) {
	env.t.Helper()
	b, _ := env.Build(id)
	var runs []string
	for _, r := range b.Runs {
		text := fmt.Sprintf("%s #%d.%d %s", r.Name, r.Number, r.Attempt, r.Status)
		if r.Reused {
			text += " reused"
		}
		if r.Debug {
			text += " debug"
		}
		runs = append(runs, text)
	}
	if got := strings.Join(runs, ", "); got != want {
		env.t.Errorf("the runs of build %d are %q, want %q", id, got, want)
	}
}

func TestEachWorkflowCountsItsRuns(t *testing.T) {
	env := newRunEnv(t)
	env.planRuns(env.pushNewBranch(), workflowJob("a/x"))
	env.must(Command{CancelBuild: &CancelBuild{Build: env.pushNewBranch(), By: "ann"}})
	env.planRuns(env.pushNewBranch(), workflowJob("a/x"), workflowJob("b/x"))
	env.wantRuns(3, "A #2.1 queued, B #1.1 queued")

	older, newer := env.pushNewBranch(), env.pushNewBranch()
	env.planRuns(newer, workflowJob("a/x"))
	env.planRuns(older, workflowJob("a/x"))
	env.wantRuns(older, "A #3.1 queued")
	env.wantRuns(newer, "A #4.1 queued")

	env.configure("acme/api", settingFirstRunNumber, "2, b.yml=120", "")
	env.planRuns(env.pushNewBranch(), workflowJob("a/x"), workflowJob("b/x"), workflowJob("c/x"))
	env.wantRuns(6, "A #5.1 queued, B #120.1 queued, C #2.1 queued")

	env.configure("acme/api", settingFirstRunNumber, "1", "")
	env.planRuns(env.pushNewBranch(), workflowJob("b/x"))
	env.wantRuns(7, "B #121.1 queued")
}

func TestRunNumbersContinueAfterAnUpgrade(t *testing.T) {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: 11}})
	env.configure("acme/api", settingWorkflows, "true", "")
	old := env.planRuns(env.pushNewBranch(), workflowJob("a/x"))
	env.pushNewBranch()

	env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	env.planRuns(env.pushNewBranch(), workflowJob("a/x"))
	env.wantRuns(3, "A #3.1 queued")

	env.planRuns(env.must(env.retry(old, nil)).Build, workflowJob("a/x"))
	env.wantRuns(4, "A #1.2 queued")
}

func TestRetriesKeepTheIdentityOfARun(t *testing.T) {
	env := newRunEnv(t)
	first := env.planRuns(env.pushNewBranch(), workflowJob("a/x"))
	env.must(Command{CancelBuild: &CancelBuild{Build: env.must(env.retry(first, nil)).Build, By: "ann"}})
	unplanned, _ := env.Build(2)

	third := env.planRuns(env.must(env.retry(unplanned, nil)).Build, workflowJob("a/x"), workflowJob("b/x"))
	env.wantRuns(3, "A #1.3 queued, B #1.1 queued")
	if third.Runs[0].ID != first.Runs[0].ID || third.Runs[1].ID.Build() != 3 {
		t.Errorf("the retry of %+v has %+v", first.Runs, third.Runs)
	}
}

func TestRetryWithOtherInputsIsANewRun(t *testing.T) {
	env := newRunEnv(t)
	first := env.planRuns(env.pushNewBranch(), workflowJob("a/x"))
	retry := env.retry(first, func(c *AddBuild) { c.Inputs = map[string]string{"database": "other"} })

	env.planRuns(env.must(retry).Build, workflowJob("a/x"))
	env.wantRuns(2, "A #2.1 queued")
}

func TestRetryOfOneRun(t *testing.T) {
	env := newRunEnv(t)
	b := env.planRuns(env.pushNewBranch(), workflowJob("a/x"), workflowJob("a/y"), workflowJob("b/x"))
	retry := func(failed bool) Command {
		return env.retry(b, func(c *AddBuild) { c.RetryRun, c.Failed, c.Debug = "a.yml", failed, failed })
	}

	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.wantRuns(1, "A #1.1 running, B #1.1 queued")
	env.want(ErrUnfinished, retry(false))
	env.want(ErrNoneFailed, retry(true))

	env.run(JobID{Build: 1, Seq: 2}, Failed)
	env.run(JobID{Build: 1, Seq: 3}, Failed)
	env.must(retry(true))
	env.wantJobs(2, Passed, Queued, Failed)
	env.run(JobID{Build: 2, Seq: 2}, Passed)
	env.wantRuns(2, "A #1.2 passed debug, B #1.1 failed reused")

	env.must(retry(false))
	env.wantJobs(3, Queued, Queued, Failed)
	env.wantRuns(3, "A #1.3 queued, B #1.1 failed reused")
	env.wantRuns(1, "A #1.1 failed, B #1.1 failed")
}

func TestCancelAndRetryOfOneRunWithinItsBuild(t *testing.T) {
	env := newRunEnv(t)
	b := env.planRuns(env.pushNewBranch(),
		workflowJob("a/x"), workflowJob("a/clean", afterJobs("a/x"), runsAlways), workflowJob("b/x"))
	cancel := func(force bool) Command {
		return Command{CancelBuild: &CancelBuild{Build: 1, Run: "a.yml", By: "ann", Force: force}}
	}

	env.must(cancel(false))
	env.must(cancel(false))
	env.wantJobs(1, Canceled, Queued, Queued)
	env.must(cancel(true))
	env.wantRuns(1, "A #1.1 canceled, B #1.1 queued")
	env.want(ErrEnded, cancel(true))

	retry := env.retry(b, func(c *AddBuild) { c.RetryRun = "a.yml" })
	env.must(retry)
	env.must(retry)
	env.wantJobs(1, Queued, Blocked, Queued)
	env.wantRuns(1, "A #1.2 queued, B #1.1 queued")
}
