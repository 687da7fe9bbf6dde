package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// withCheckout returns a workflow's job with a staged checkout. A job of narwhal.yml always has the build's commit.
func withCheckout(j pipeline.Job, checkout jobspec.Checkout) pipeline.Job {
	if j.Workflow != nil {
		spec := *j.Workflow
		spec.Checkouts = []jobspec.Checkout{checkout}
		j.Workflow = &spec
	}
	return j
}

// passOtherRef ends the tests of main's head b with a result, or leaves them Queued. It then passes those of the commit x
// on another ref.
func passOtherRef(t *testing.T, f runFormat, head Status, ref string) trustEnv {
	env := newRollbackEnv(t, StateVersion).trustEnv
	asked := []string{"ci", pipelineFileName, "docs"}
	push := env.askAfter(pushOfCommit("a", "b"), f.test, asked...)
	if head == Canceled {
		env.must(Command{CancelBuild: &CancelBuild{Build: push.ID, By: "bob"}})
	} else if head != Queued {
		env.run(JobID{Build: push.ID, Seq: 1}, head)
	}

	event := EventPush
	if strings.HasPrefix(ref, "refs/tags/") {
		event = EventTag
	}
	env.passCreating(env.askAfter(request(event, ref, func(a *AddBuild) { a.Commit.SHA = "x" }), f.test, asked...))
	return env
}

func (env trustEnv) wantUntestedHead(b *Build) {
	env.t.Helper()
	advice := fmt.Sprintf("`narwhal retry %d`", b.ID)
	if b.Status != Errored || b.Jobs != 1 || !strings.Contains(b.Message, advice) {
		env.t.Errorf("build %d is %s with %d jobs and the message %q, want a refusal", b.ID, b.Status, b.Jobs-1, b.Message)
	}
}

func TestDeploymentAfterAnotherRefNeedsAHeadThatHasPassed(t *testing.T) {
	const protected, topic = "refs/tags/v1", "refs/heads/topic"
	branch := linearBranch{"a", "b"}

	for _, tt := range []struct {
		ref     string
		head    Status
		refused bool
	}{
		{protected, Failed, true},
		{protected, Queued, true},
		{protected, Canceled, true},
		{protected, Passed, false},
		{topic, Failed, true},
		{topic, Queued, false},
	} {
		for format, f := range runFormats() {
			t.Run(fmt.Sprint(format, "/", tt), func(t *testing.T) {
				env := passOtherRef(t, f, tt.head, tt.ref)
				deploy := withCheckout(f.deploy, jobspec.Checkout{Depth: 1})

				b := env.planFollower(branch, deploy)
				if tt.refused {
					env.wantUntestedHead(b)
					env.must(retryOfBuild(b, false))
					b = env.planFollower(linearBranch{"a", "b", "c"}, deploy) // the message has named b
				}

				env.wantCommit(b, "b")
				env.wantJobs(b.ID, Queued)
			})
		}
	}
}

func TestFailureOfAnEarlierCommitCountsForAHeadWithoutTests(t *testing.T) {
	skipped := pushOfCommit("b", "c")
	skipped.AddBuild.Commit.Message = "Bump [skip ci]"
	tag := request(EventTag, "refs/tags/v2", func(a *AddBuild) { a.Commit.SHA = "y" })

	for _, f := range runFormats() {
		for _, earlier := range []Status{Failed, Queued, Canceled, Passed} {
			env := passOtherRef(t, f, earlier, "refs/tags/v1")
			env.must(skipped)
			env.passCreating(env.planAsking(tag, "workflow_run", f.test))

			b := env.planFollower(linearBranch{"a", "b", "c [skip ci]"}, withCheckout(f.deploy, jobspec.Checkout{}))
			if earlier == Passed {
				env.wantJobs(b.ID, Queued)
			} else {
				env.wantUntestedHead(b)
			}
		}
	}
}

func TestHeadWhoseWebhookIsLateHasNotPassed(t *testing.T) {
	for _, f := range runFormats() {
		env := passOtherRef(t, f, Passed, "refs/tags/v1")
		env.wantUntestedHead(env.planFollower(linearBranch{"a", "b", "c"}, withCheckout(f.deploy, jobspec.Checkout{})))
	}
}

// The workflow of releases does not run for main, so the others count. They do not if it has passed there.
func TestFailureOfAnotherWorkflowOnTheHead(t *testing.T) {
	tag := request(EventTag, "refs/tags/v1", func(a *AddBuild) { a.Commit.SHA = "x" })
	for _, f := range runFormats() {
		for _, jobs := range [][]pipeline.Job{{f.test}, {f.test, f.other}} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			push := env.planAsking(pushOfCommit("a", "b"), "workflow_run", jobs...)
			for i, result := range []Status{Failed, Passed}[:len(jobs)] {
				env.run(JobID{Build: push.ID, Seq: uint32(i + 1)}, result)
			}

			env.passCreating(env.planAsking(tag, "workflow_run", f.other))
			b := env.planFollower(linearBranch{"a", "b"}, withCheckout(f.deploy, jobspec.Checkout{}))
			if len(jobs) == 1 {
				env.wantUntestedHead(b)
			} else {
				env.wantJobs(b.ID, Queued)
			}
		}
	}
}

func TestRunOfAnotherRefDoesNotUndoARollback(t *testing.T) {
	branch := linearBranch{"a", "b", "c"}
	tag := request(EventTag, "refs/tags/v1", func(a *AddBuild) { a.Commit.SHA = "x" })
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		first := deployTwice(env, branch, f)
		env.passCreating(env.planAsking(retryOfBuild(first, true), "workflow_run", f.test))
		env.passCreating(env.planFollower(branch, f.deploy))

		env.passCreating(env.planAsking(tag, "workflow_run", f.test))
		env.wantUntestedHead(env.planFollower(branch, withCheckout(f.deploy, jobspec.Checkout{})))
	}
}

func TestCheckoutOfAnUnrelatedWorkflowStopsNoDeployment(t *testing.T) {
	f := runFormats()["workflow"]
	env := passOtherRef(t, f, Failed, "refs/tags/v1")
	b := env.planFollower(linearBranch{"a", "b"}, f.deploy, withCheckout(workflowJob("report/comment"), jobspec.Checkout{}))
	env.wantJobs(b.ID, Queued, Queued)
}

func TestFailedHeadStopsOnlyJobsThatGetItsFiles(t *testing.T) {
	f := runFormats()["workflow"]
	withKey := func(with map[string]string) pipeline.Job {
		step := pipeline.Step{Runtime: &jobspec.Step{Uses: "actions/checkout@v4", With: with}}
		return changed(f.deploy, func(j *pipeline.Job) { j.Steps = []pipeline.Step{step} })
	}
	withCommand := func(command string) pipeline.Job {
		return changed(deploys, func(j *pipeline.Job) { j.Steps = []pipeline.Step{{Command: []string{command}}} })
	}

	for name, tt := range map[string]struct {
		job     pipeline.Job
		refused bool
	}{
		"the run's commit or artifacts":   {f.deploy, false},
		"the run's branch":                {withCheckout(f.deploy, jobspec.Checkout{Ref: "hotfix"}), false},
		"the default branch":              {withCheckout(f.deploy, jobspec.Checkout{Ref: "main", OwnRef: true}), true},
		"with a key":                      {withKey(map[string]string{"ssh-key": "k"}), true},
		"a ref with a key":                {withKey(map[string]string{"ssh-key": "k", "ref": "x"}), false},
		"no clone":                        {changed(deploys, func(j *pipeline.Job) { j.Clone.Skip = true }), false},
		"a command with the run's commit": {withCommand(`git fetch origin "$NARWHAL_RUN_COMMIT" && git checkout FETCH_HEAD`), false},
		"a fetch of the run's commit":     {withCommand(`git fetch origin "$NARWHAL_RUN_COMMIT"; git log FETCH_HEAD`), true},
		"a checkout of the run's commit":  {withCommand("git fetch origin\ngit -C . checkout -q $NARWHAL_RUN_COMMIT"), false},
		"a message with the run's commit": {withCommand(`git fetch --tags; echo $NARWHAL_RUN_COMMIT`), true},
		"no deployment":                   {withCheckout(workflowJob("cd/comment"), jobspec.Checkout{}), false},
	} {
		t.Run(name, func(t *testing.T) {
			env := passOtherRef(t, f, Failed, "refs/tags/v1")
			if b := env.planFollower(linearBranch{"a", "b"}, tt.job); tt.refused {
				env.wantUntestedHead(b)
			} else {
				env.wantJobs(b.ID, Queued)
			}
		})
	}
}

// The second link follows a run of main, which is no test of it. A fix of main does not change that link's commit.
func TestChainAfterAnotherRefNeedsAHeadThatHasPassed(t *testing.T) {
	for _, f := range runFormats() {
		env := passOtherRef(t, f, Failed, "refs/tags/v1")
		pack := env.planFollower(linearBranch{"a", "b"}, changed(f.other, func(j *pipeline.Job) { j.Clone.Skip = true }))

		env.passCreating(env.askAfter(pushOfCommit("b", "c"), f.test, "docs"))
		env.passCreating(pack)

		deploy := withCheckout(f.deploy, jobspec.Checkout{Depth: 1})
		deploy.Steps = []pipeline.Step{{Command: []string{"git checkout $NARWHAL_RUN_COMMIT"}}} // that is b here
		ship := env.planFollower(linearBranch{"a", "b", "c"}, deploy)
		env.wantUntestedHead(ship)
		if strings.Contains(ship.Message, "the run's commit") {
			t.Errorf("the message advises a checkout that gets the same commit: %s", ship.Message)
		}
	}
}

func TestFailedHeadStopsNoReport(t *testing.T) {
	f := runFormats()["workflow"]
	branch := linearBranch{"a", "b"}
	jobs := []pipeline.Job{withCheckout(f.deploy, jobspec.Checkout{}), workflowJob("report/comment")}
	env := passOtherRef(t, f, Failed, "refs/tags/v1")

	b := env.planFollower(branch, jobs...)
	env.wantJobs(b.ID, Errored, Queued)

	refused, _ := env.Job(JobID{Build: b.ID, Seq: 1})
	if advice := fmt.Sprintf("`narwhal retry %d`", b.ID); refused == nil || !strings.Contains(refused.Message, advice) {
		t.Fatalf("the refused job is %+v, want the advice %s", refused, advice)
	}

	env.run(JobID{Build: b.ID, Seq: 2}, Passed)
	env.must(retryOfBuild(b, false))
	retry := env.planFollower(linearBranch{"a", "b", "c"}, jobs...)
	env.wantCommit(retry, "b")
	env.wantJobs(retry.ID, Queued, Queued)
}

func TestDeploymentRecordsWhetherItHasTheFilesOfItsBuild(t *testing.T) {
	f := runFormats()["workflow"]
	branch := linearBranch{"a", "b"}
	ofHead := withCheckout(f.deploy, jobspec.Checkout{})

	for name, tt := range map[string]struct {
		chain []pipeline.Job
		want  bool
	}{
		"the head":                      {[]pipeline.Job{ofHead}, true},
		"the run's commit or artifacts": {[]pipeline.Job{f.deploy}, false},
		"artifacts from the head":       {[]pipeline.Job{withCheckout(f.other, jobspec.Checkout{}), f.deploy}, true},
		"artifacts through a chain":     {[]pipeline.Job{f.other, f.deploy}, false},
	} {
		env := passOtherRef(t, f, Passed, "refs/tags/v1")
		for _, j := range tt.chain {
			env.passCreating(env.planFollower(branch, j))
		}

		production, _ := env.Environment("acme/api", f.deploy.Environment)
		if d := production.Current; d.SHA != "b" || d.Source.SHA != "x" || d.UsedBuild != tt.want {
			t.Errorf("%s: the deployment of %s after %s has UsedBuild = %t", name, d.SHA, d.Source.SHA, d.UsedBuild)
		}
	}
}
