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
					b = env.planFollower(branch, deploy)
				}

				env.wantCommit(b, "b")
				env.wantJobs(b.ID, Queued)
			})
		}
	}
}

func TestFailureOfAnEarlierCommitCountsForAHeadWithoutTests(t *testing.T) {
	for _, f := range runFormats() {
		env := passOtherRef(t, f, Failed, "refs/tags/v1")
		deploy := withCheckout(f.deploy, jobspec.Checkout{Depth: 1})
		env.wantUntestedHead(env.planFollower(linearBranch{"a", "b", "c [skip ci]"}, deploy))
	}
}

func TestFailedHeadStopsOnlyJobsThatGetItsFiles(t *testing.T) {
	f := runFormats()["workflow"]
	withKey := func(with map[string]string) pipeline.Job {
		step := pipeline.Step{Runtime: &jobspec.Step{Uses: "actions/checkout@v4", With: with}}
		return changed(f.deploy, func(j *pipeline.Job) { j.Steps = []pipeline.Step{step} })
	}

	for name, tt := range map[string]struct {
		job     pipeline.Job
		refused bool
	}{
		"the run's commit or artifacts": {f.deploy, false},
		"the run's branch":              {withCheckout(f.deploy, jobspec.Checkout{Ref: "hotfix"}), false},
		"the default branch":            {withCheckout(f.deploy, jobspec.Checkout{Ref: "main", OwnRef: true}), true},
		"with a key":                    {withKey(map[string]string{"ssh-key": "k"}), true},
		"a ref with a key":              {withKey(map[string]string{"ssh-key": "k", "ref": "x"}), false},
		"no clone":                      {changed(deploys, func(j *pipeline.Job) { j.Clone.Skip = true }), false},
		"no deployment":                 {withCheckout(workflowJob("cd/comment"), jobspec.Checkout{}), false},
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

		ship := env.planFollower(linearBranch{"a", "b", "c"}, withCheckout(f.deploy, jobspec.Checkout{Depth: 1}))
		env.wantUntestedHead(ship)
	}
}
