package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// runFormat has the jobs of a test, of another workflow, and of the deployment that follows, in one file format.
type runFormat struct{ test, other, deploy pipeline.Job }

func runFormats() map[string]runFormat {
	deploy := workflowJob("cd/deploy", func(j *pipeline.Job) { j.Environment = deploys.Environment })
	other := workflowJob("docs/site", func(j *pipeline.Job) { j.Workflow.Workflow = "docs" })
	test := workflowJob("ci/test", func(j *pipeline.Job) { j.Workflow.Workflow = "ci" })
	return map[string]runFormat{
		"narwhal.yml": {runsTests, pipeline.Job{Name: "docs/site", Pipeline: "docs"}, deploys},
		"workflow":    {test, other, deploy},
	}
}

// linearBranch lists the commits of a branch, oldest first. An entry is a SHA, and then optionally a space and a message.
type linearBranch []string

// historyOf returns what git would report about a commit.
func (branch linearBranch) historyOf(sha string) *CommitHistory {
	var log []LoggedCommit
	var ancestors []string
	for _, entry := range slices.Backward(branch) {
		id, message, _ := strings.Cut(entry, " ")
		if len(log) > 0 {
			ancestors = append(ancestors, id)
		}
		if len(log) > 0 || id == sha {
			log = append(log, LoggedCommit{SHA: id, Message: message})
		}
	}

	history := NewCommitHistory(ancestors)
	history.Log = log[:min(len(log), MaxLoggedCommits)]
	return history
}

// planFollower plans the newest build, which follows a run, until it has jobs or has ended.
func (env trustEnv) planFollower(branch linearBranch, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	plan := &pipeline.Pipeline{Jobs: jobs}
	head, _, _ := strings.Cut(branch[len(branch)-1], " ")

	for b := env.newest(); b.Jobs == 1 && !b.Status.Terminal(); b = env.newest() {
		env.finishPlan(b.ID, Outcome{Plan: plan, History: branch.historyOf(b.Commit.SHA), Ref: &RefCheck{Head: head}})
	}
	return env.newest()
}

func (env trustEnv) wantCommit(b *Build, sha string) {
	env.t.Helper()
	if b.Commit.SHA != sha {
		env.t.Errorf("build %d is of %s, want %s", b.ID, b.Commit.SHA, sha)
	}
}

// passCreating passes the first job of b, which has created some commits.
func (env trustEnv) passCreating(b *Build, commits ...string) {
	env.t.Helper()
	passed := Outcome{Status: Passed, Commits: commits}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: b.ID, Seq: 1}), Outcome: passed}})
}

func TestDeploymentAfterARunGetsItsCommit(t *testing.T) {
	many := slices.Repeat(linearBranch{"x"}, MaxLoggedCommits)
	for name, tt := range map[string]struct {
		branch  linearBranch
		created []string // by the run, which is of a
		want    string
	}{
		"a later push":                         {linearBranch{"a", "b"}, nil, "a"},
		"[skip ci] after a later push":         {linearBranch{"a", "b", "c [skip ci]"}, nil, "a"},
		"a bump after a later push":            {linearBranch{"a", "b", "c"}, []string{"c"}, "a"},
		"a forced push":                        {linearBranch{"z", "c [skip ci]"}, nil, "a"},
		"a bump":                               {linearBranch{"a", "b"}, []string{"b"}, "b"},
		"an amended commit":                    {linearBranch{"z", "b"}, []string{"b"}, "b"},
		"a bump after many pushes":             {slices.Concat(linearBranch{"a"}, many, linearBranch{"b"}), []string{"b"}, "a"},
		"a bump through the API":               {linearBranch{"a", "b [skip ci]"}, nil, "b"},
		"bumps before a later push":            {linearBranch{"a", "b", "c [skip ci]", "d"}, []string{"b"}, "c"},
		"a bump before many pushes":            {slices.Concat(linearBranch{"a", "b"}, many, linearBranch{"h"}), []string{"b"}, "b"},
		"a bump between a push and others":     {slices.Concat(linearBranch{"a", "b", "c"}, many, linearBranch{"h"}), []string{"c"}, "a"},
		"a commit that the job has not pushed": {linearBranch{"a", "b"}, []string{"c"}, "a"},
	} {
		for format, f := range runFormats() {
			t.Run(name+"/"+format, func(t *testing.T) {
				env := newRollbackEnv(t, StateVersion)
				env.passCreating(env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test), tt.created...)

				b := env.planFollower(tt.branch, f.deploy)
				env.wantCommit(b, tt.want)
				env.wantJobs(b.ID, Queued)
				if event := b.TrustedEvent(); event != activity.WorkflowRun {
					t.Errorf("the build counts as the event %s", event)
				}
			})
		}
	}
}

// askAfter plans a push whose files ask for the end of some workflows.
func (env trustEnv) askAfter(add Command, test pipeline.Job, workflows ...string) *Build {
	env.t.Helper()
	asked := activity.Subscriptions{{Event: activity.WorkflowRun, Subjects: workflows}}
	env.finishPlan(env.must(add).Build, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{test}, Subscriptions: asked}})
	return env.newest()
}

func TestOtherBuildsAfterARunGetTheHead(t *testing.T) {
	for _, f := range runFormats() {
		skipped := f.deploy
		skipped.Skip = "its condition is false"

		for _, tt := range []struct {
			result Status
			job    pipeline.Job
		}{{Failed, f.deploy}, {Passed, f.other}, {Passed, skipped}} {
			env := newRollbackEnv(t, StateVersion)
			first := env.askAfter(pushOfCommit("", "a"), f.test, "ci", pipelineFileName)
			env.run(JobID{Build: first.ID, Seq: 1}, tt.result)
			env.wantCommit(env.planFollower(linearBranch{"a", "b"}, tt.job), "b")
		}
	}
}

// The last build of the chain may ship the artifacts of the run in between. A trigger needs no environment.
func TestChainOfRunsKeepsTheTestedCommit(t *testing.T) {
	trigger := pipeline.Job{Name: "ship", Trigger: &pipeline.Trigger{Repo: "acme/ops"}}
	withoutEnvironments := func() trustEnv {
		env := newTrustEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
		return env
	}

	keepsCommit := func(env trustEnv, f runFormat, last pipeline.Job) {
		t.Helper()
		branch := linearBranch{"a", "b"}
		env.passCreating(env.askAfter(pushOfCommit("", "a"), f.test, "ci", pipelineFileName, "docs"))

		between := env.planFollower(branch, f.other)
		env.wantCommit(between, "a")
		env.passCreating(between)
		env.wantCommit(env.planFollower(branch, last), "a")
	}

	for _, f := range runFormats() {
		keepsCommit(newRollbackEnv(t, StateVersion).trustEnv, f, f.deploy)
		keepsCommit(withoutEnvironments(), f, trigger)
	}
}

func TestDeploymentAfterTheRunOfATag(t *testing.T) {
	tag := request(EventTag, "refs/tags/v1", func(a *AddBuild) { a.Commit.SHA = "a" })
	for _, f := range runFormats() {
		for nextPush, want := range map[string]string{"before": "b", "during": "a", "late": "a"} {
			env := newRollbackEnv(t, StateVersion)
			env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)
			if nextPush == "before" {
				env.planAsking(pushOfCommit("a", "b"), "workflow_run", f.test)
			}

			tagged := env.planAsking(tag, "workflow_run", f.test)
			if nextPush == "during" {
				env.planAsking(pushOfCommit("a", "b"), "workflow_run", f.test)
			}

			env.passCreating(tagged)
			env.wantCommit(env.planFollower(linearBranch{"a", "b"}, f.deploy), want)
		}
	}
}

// deployTwice deploys a and then the head of branch, and returns the build of a. Its first job creates some commits.
func deployTwice(env trustEnv, branch linearBranch, f runFormat, created ...string) *Build {
	first := env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)
	env.passCreating(first, created...)
	env.passCreating(env.planFollower(branch[:len(branch)-1], f.deploy))

	env.passCreating(env.planAsking(pushOfCommit("b", "c"), "workflow_run", f.test))
	env.passCreating(env.planFollower(branch, f.deploy))
	return first
}

func retryOfBuild(b *Build, rollback bool) Command {
	return Command{AddBuild: &AddBuild{Key: "retry", Commit: b.Commit, RetryOf: b.ID, Rollback: rollback, By: "ann"}}
}

func TestDeploymentAfterARollbackGetsItsCommit(t *testing.T) {
	branch := linearBranch{"a", "b [skip ci]", "c"}
	for _, f := range runFormats() {
		for want, created := range map[string][]string{"a": nil, "b": {"b"}} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			first := deployTwice(env, branch, f, created...)
			env.passCreating(env.planAsking(retryOfBuild(first, true), "workflow_run", f.test))

			b := env.planFollower(branch, f.deploy)
			env.wantCommit(b, want)
			env.wantJobs(b.ID, Queued)
		}
	}
}

// The refusal advises a rollback of the build that follows the run.
func TestDeploymentAfterTheRetryOfAnOlderRunNeedsARollback(t *testing.T) {
	branch := linearBranch{"a", "b", "c"}
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		first := deployTwice(env, branch, f, "b")
		env.passCreating(env.planAsking(retryOfBuild(first, false), "workflow_run", f.test))

		refused := env.planFollower(branch, f.deploy)
		env.wantRefusedBuild(refused)

		rollback := retryOfBuild(refused, true)
		rollback.AddBuild.Key = "rollback"
		env.must(rollback)

		b := env.planFollower(branch, f.deploy)
		env.wantCommit(b, "b")
		env.wantJobs(b.ID, Queued)
	}
}

func TestInvalidFileAtTheHeadDoesNotStopTheDeploymentOfARun(t *testing.T) {
	branch := linearBranch{"a", "b", "c"}
	invalid := workflowJob("cd.yml", func(j *pipeline.Job) {
		j.Workflow.Title = j.Workflow.File
		j.Workflow.Failure = "invalid"
	})

	for name, o := range map[string]Outcome{
		"narwhal.yml": {Status: Errored, Cause: CauseConfig},
		"workflow":    {Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{invalid}}},
	} {
		t.Run(name, func(t *testing.T) {
			f := runFormats()[name]
			env := newRollbackEnv(t, StateVersion)
			env.passCreating(env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test), "b")

			ofOldHead := &pipeline.Pipeline{Jobs: []pipeline.Job{f.deploy}}
			env.finishPlan(env.newest().ID, Outcome{Plan: ofOldHead, Ref: &RefCheck{Head: "c"}})
			env.wantCommit(env.newest(), "c")

			plan, _ := env.Job(JobID{Build: env.newest().ID})
			env.must(Command{AssignJob: &AssignJob{Job: plan.ID, N: len(plan.Attempts) + 1, Node: "n1", Incarnation: 1}})
			plan, _ = env.Job(plan.ID)
			o.History = branch.historyOf("c")
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: plan.Ref(plan.Attempts[len(plan.Attempts)-1]), Outcome: o}})

			b := env.planFollower(branch, f.deploy)
			env.wantCommit(b, "b")
			env.wantJobs(b.ID, Queued)
		})
	}
}
