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

func TestDeploymentAfterARunGetsNoUntestedCommit(t *testing.T) {
	const older, head = "aaaaaaaa", "bbbbbbbb"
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
		return func(env trustEnv, f runFormat) { env.planAsking(pushOfCommit(previous, head), "workflow_run", f.other) }
	}
	skipped := func(env trustEnv, f runFormat) {
		plan := &pipeline.Pipeline{Jobs: []pipeline.Job{f.test}, Subscriptions: activity.Subscriptions{{Event: activity.WorkflowRun}}}
		env.finishPlan(env.must(pushOfCommit(older, head)).Build, Outcome{Plan: plan, SkipMarker: "[skip ci]"})
	}

	for name, tt := range map[string]struct {
		later   []push
		created []string // by the run
		refused bool
	}{
		"the head has failed":          {later: []push{tested(older, head, Failed)}, refused: true},
		"the head is being tested":     {later: []push{tested(older, head, Running)}, refused: true},
		"the head has no build yet":    {refused: true},
		"the head follows a failure":   {later: []push{tested(older, "c", Failed), leftOut("c")}, refused: true},
		"the head has passed":          {later: []push{tested(older, head, Passed)}},
		"the head needs no test":       {later: []push{leftOut(older)}},
		"the head has [skip ci]":       {later: []push{skipped}},
		"the run has created the head": {created: []string{head}},
	} {
		for format, f := range runFormats() {
			t.Run(name+"/"+format, func(t *testing.T) {
				env := newRollbackEnv(t, StateVersion)
				first := env.planAsking(pushOfCommit("", older), "workflow_run", f.test)
				for _, push := range tt.later {
					push(env.trustEnv, f)
				}

				passed := Outcome{Status: Passed, Commits: tt.created}
				env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: first.ID, Seq: 1}), Outcome: passed}})

				f.ofTheRun.Name += "-2"
				id := env.newest().ID
				plan := &pipeline.Pipeline{Jobs: []pipeline.Job{f.deploy, f.ofTheRun, f.test}}
				env.finishPlan(id, Outcome{Plan: plan, Ref: &RefCheck{Head: head}})
				if env.newest().Jobs == 1 { // the first plan has only found the head
					env.finishPlan(id, Outcome{Plan: plan})
				}

				for seq, refused := range map[uint32]bool{1: tt.refused, 2: false, 3: false} {
					j := env.job(JobID{Build: id, Seq: seq})
					got := env.JobGrant(env.newest(), j).StartRefusal
					if strings.Contains(got, "would deploy "+head) != refused {
						t.Errorf("%s has the refusal %q", j.Name, got)
					}
				}
			})
		}
	}
}
