package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// runFormat has the jobs of a test and of the deployment that follows it, in one file format.
type runFormat struct {
	test, other      pipeline.Job
	deploy, ofTheRun pipeline.Job
}

func runFormats() map[string]runFormat {
	checksOut := func(program string) pipeline.Job {
		return workflowJob("cd/deploy", func(j *pipeline.Job) {
			j.Environment = deploys.Environment
			j.Workflow.Checkouts = []jobspec.Checkout{{Depth: 1}}
			j.Workflow.Program = program
		})
	}

	ofTheRun := deploys
	ofTheRun.Steps = []pipeline.Step{{Name: "deploy", Command: []string{"git checkout $NARWHAL_RUN_COMMIT"}}}

	return map[string]runFormat{
		"narwhal.yml": {runsTests, pipeline.Job{Name: "docs/site", Pipeline: "docs"}, deploys, ofTheRun},
		"workflow": {
			workflowJob("ci/test"), workflowJob("docs/site"),
			checksOut("make deploy"), checksOut("deploy ${{ github.event.workflow_run.head_sha }}"),
		},
	}
}

const testedSHA, headSHA = "aaaaaaaa", "bbbbbbbb"

// planFollower plans the newest build, which follows a run, on the head of the branch.
func (env trustEnv) planFollower(message string, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	id := env.newest().ID
	plan := &pipeline.Pipeline{Jobs: jobs, Subscriptions: activity.Subscriptions{{Event: activity.WorkflowRun}}}
	text := &CommitText{Message: message}

	env.finishPlan(id, Outcome{Plan: plan, Text: text, Ref: &RefCheck{Head: headSHA}})
	if env.newest().Jobs == 1 { // the first plan has only found the head
		env.finishPlan(id, Outcome{Plan: plan, Text: text})
	}
	return env.newest()
}

func (env trustEnv) wantStartRefusal(b *Build, seq uint32, refused bool) {
	env.t.Helper()
	j, _ := env.Job(JobID{Build: b.ID, Seq: seq})
	if got := env.JobGrant(b, j).StartRefusal; strings.Contains(got, "would deploy "+headSHA) != refused {
		env.t.Errorf("%s has the refusal %q", j.Name, got)
	}
}

func TestDeploymentAfterARunGetsNoUntestedCommit(t *testing.T) {
	type push func(trustEnv, runFormat)

	tested := func(previous, sha string, result Status) push {
		return func(env trustEnv, f runFormat) {
			b := env.planAsking(pushOfCommit(previous, sha), "workflow_run", f.test)
			if result != Running {
				env.run(JobID{Build: b.ID, Seq: 1}, result)
			}
		}
	}
	leftOut := func(previous string) push {
		return func(env trustEnv, f runFormat) {
			env.planAsking(pushOfCommit(previous, headSHA), "workflow_run", f.other)
		}
	}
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

	for name, tt := range map[string]struct {
		later   []push
		created []string // by the run
		message string   // of the head
		refused bool
	}{
		"the head has failed":          {later: []push{tested(testedSHA, headSHA, Failed)}, refused: true},
		"the head is being tested":     {later: []push{tested(testedSHA, headSHA, Running)}, refused: true},
		"the head has no build yet":    {refused: true},
		"the head follows a failure":   {later: []push{tested(testedSHA, "c", Failed), leftOut("c")}, refused: true},
		"the head renames the file":    {later: []push{renamed}, refused: true},
		"[skip ci] after a failure":    {later: []push{tested(testedSHA, "c", Failed)}, message: "[skip ci]", refused: true},
		"[skip ci] without a build":    {message: "[skip ci]"},
		"the head has passed":          {later: []push{tested(testedSHA, headSHA, Passed)}},
		"the head needs no test":       {later: []push{leftOut(testedSHA)}},
		"the head has [skip ci]":       {later: []push{skipped}},
		"the run has created the head": {created: []string{headSHA}},
	} {
		for format, f := range runFormats() {
			t.Run(name+"/"+format, func(t *testing.T) {
				env := newRollbackEnv(t, StateVersion)
				first := env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test)
				for _, push := range tt.later {
					push(env.trustEnv, f)
				}

				passed := Outcome{Status: Passed, Commits: tt.created}
				env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: first.ID, Seq: 1}), Outcome: passed}})

				f.ofTheRun.Name += "-2"
				b := env.planFollower(tt.message, f.deploy, f.ofTheRun, f.test)
				env.wantStartRefusal(b, 1, tt.refused)
				env.wantStartRefusal(b, 2, false)
				env.wantStartRefusal(b, 3, false)
			})
		}
	}
}

// followPassedRun starts the build that follows a run, after a later push has got a result.
func followPassedRun(t *testing.T, f runFormat, later Status) trustEnv {
	env := newRollbackEnv(t, StateVersion).trustEnv
	first := env.planAsking(pushOfCommit("", testedSHA), "workflow_run", f.test)
	second := env.planAsking(pushOfCommit(testedSHA, headSHA), "workflow_run", f.test)
	env.run(JobID{Build: second.ID, Seq: 1}, later)
	env.run(JobID{Build: first.ID, Seq: 1}, Passed)
	return env
}

// The run in between is already of the head, so naming its commit does not help.
func TestDeploymentAfterAChainOfRunsGetsNoUntestedCommit(t *testing.T) {
	for _, f := range runFormats() {
		for _, later := range []Status{Passed, Failed} {
			env := followPassedRun(t, f, later)
			env.run(JobID{Build: env.planFollower("", f.other).ID, Seq: 1}, Passed)

			f.ofTheRun.Name += "-2"
			b := env.planFollower("", f.deploy, f.ofTheRun)
			env.wantStartRefusal(b, 1, later == Failed)
			env.wantStartRefusal(b, 2, later == Failed)
		}
	}
}

func TestNeededJobPassesOnTheCommitOfARunOnlyAsData(t *testing.T) {
	for _, f := range runFormats() {
		for _, outputs := range []map[string]string{nil, {"commit": testedSHA}} {
			env := followPassedRun(t, f, Failed)
			need, deploy := f.ofTheRun, f.deploy
			need.Name += "-2"
			need.Environment = ""
			deploy.Needs = []string{need.Name}

			b := env.planFollower("", need, deploy)
			passed := Outcome{Status: Passed, Outputs: outputs}
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: b.ID, Seq: 1}), Outcome: passed}})
			env.wantStartRefusal(b, 2, outputs == nil)
		}
	}
}
