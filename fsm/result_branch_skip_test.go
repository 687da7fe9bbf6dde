package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// passAll lets the queued jobs of a build pass, and returns the status of its branch.
func (env rollbackEnv) passAll(id BuildID) Status {
	env.t.Helper()
	for j := range env.Jobs(id) {
		if env.job(j.ID).Status == Queued {
			env.run(j.ID, Passed)
		}
	}

	b, _ := env.Build(id)
	status, _ := env.BranchResult(b, Passed)
	return status
}

func TestPushThatLeavesOutAFailedJob(t *testing.T) {
	type jobs = []pipeline.Job
	skip := func(j *pipeline.Job) { j.Skip = "if" }
	disable := func(j *pipeline.Job) { j.Skip, j.Disabled = "if", true }
	named := func(name string, change func(*pipeline.Job)) pipeline.Job {
		return changed(pipeline.Job{Name: name}, change)
	}
	combination := func(value string, isDynamic bool) pipeline.Job {
		return workflowJob("ci/api ("+value+")", func(j *pipeline.Job) {
			j.Of = "ci/api"
			j.Workflow.DynamicMatrix = isDynamic
		})
	}
	called := func(value, id string, isDynamic bool) pipeline.Job {
		call := jobspec.Call{Name: "ci/api (" + value + ")", Of: "ci/api", RunsIf: jobspec.Succeeded, DynamicMatrix: isDynamic}
		return workflowJob(call.Name+"/"+id, func(j *pipeline.Job) { j.Workflow.Calls = []jobspec.Call{call} })
	}
	api, dependent := pipeline.Job{Name: "api"}, named("api", afterJobs("gate"))
	invalid := workflowJob("ci/workflow", func(j *pipeline.Job) { j.Workflow.Failure = "invalid" })

	for name, tt := range map[string]struct {
		failed pipeline.Job
		next   jobs
		want   Status
	}{
		"skipped":                 {api, jobs{named("api", skip)}, Failed},
		"disabled":                {api, jobs{named("api", disable)}, Passed},
		"removed":                 {api, nil, Passed},
		"renamed and skipped":     {api, jobs{named("server", skip)}, Failed},
		"needs a skipped job":     {api, jobs{named("gate", skip), dependent}, Failed},
		"needs a disabled job":    {api, jobs{named("gate", disable), dependent}, Passed},
		"skipped matrix":          {combination("a", false), jobs{workflowJob("ci/api", skip)}, Failed},
		"dynamic matrix lacks it": {combination("a", true), jobs{combination("b", true)}, Failed},
		"static matrix lacks it":  {combination("a", false), jobs{combination("b", false)}, Passed},
		"skipped call":            {called("a", "unit", false), jobs{workflowJob("ci/api", skip)}, Failed},
		"dynamic calls lack it":   {called("a", "unit", true), jobs{called("b", "unit", true)}, Failed},
		"its call lacks it":       {called("a", "unit", true), jobs{called("a", "other", true)}, Passed},
		"corrected file":          {invalid, jobs{workflowJob("ci/api", skip)}, Passed},
	} {
		env := newRollbackEnv(t, StateVersion)
		if first := env.planPush("", "a", tt.failed); !first.Status.Terminal() {
			env.run(JobID{Build: first.ID, Seq: 1}, Failed)
		}

		next := env.planPush("a", "b", append(tt.next, runsTests)...)
		if got := env.passAll(next.ID); got != tt.want {
			t.Errorf("%s: the branch is %s, want %s", name, got, tt.want)
		}
	}
}

func TestKeptFailureIsNamedAndEndsWithAPass(t *testing.T) {
	api, skipped := pipeline.Job{Name: "api"}, pipeline.Job{Name: "api", Skip: "if"}
	for _, byRetry := range []bool{false, true} {
		env := newRollbackEnv(t, StateVersion)
		failed := JobID{Build: env.planPush("", "a", api).ID, Seq: 1}
		env.run(failed, Failed)

		head := env.planPush("a", "b", skipped, runsTests).ID
		env.passAll(head)
		b, _ := env.Build(head)
		if b.Status != Passed || len(b.Warnings) != 1 || !strings.Contains(b.Warnings[0].Message, "narwhal retry "+failed.String()) {
			t.Fatalf("the build is %s, with the warnings %v", b.Status, b.Warnings)
		}

		if byRetry {
			env.passAll(env.must(env.retryJob(failed, false)).Build)
		} else {
			head = env.planPush("b", "c", api).ID
		}
		if got := env.passAll(head); got != Passed {
			t.Errorf("retry %t: the branch is %s", byRetry, got)
		}
	}
}

func TestKeptFailureNamesItsPresumedSuccessor(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.run(JobID{Build: env.planPush("", "a", pipeline.Job{Name: "api"}).ID, Seq: 1}, Failed)

	head := env.planPush("a", "b", pipeline.Job{Name: "server", Skip: "if"}, runsTests).ID
	env.passAll(head)
	if b, _ := env.Build(head); len(b.Warnings) != 1 || !strings.Contains(b.Warnings[0].Message, "server") {
		t.Errorf("the warnings are %v", b.Warnings)
	}
}

// Two new jobs may each be the new name of the failed one, and no push runs both.
func TestFailureEndsOnceEachPresumedSuccessorHasPassed(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.run(JobID{Build: env.planPush("", "a", pipeline.Job{Name: "api"}).ID, Seq: 1}, Failed)

	head := env.planPush("a", "b", pipeline.Job{Name: "server", Skip: "if"}, pipeline.Job{Name: "client"}).ID
	if got := env.passAll(head); got != Failed {
		t.Errorf("after one has passed, the branch is %s", got)
	}

	head = env.planPush("b", "c", pipeline.Job{Name: "server"}, pipeline.Job{Name: "client", Skip: "if"}).ID
	if got := env.passAll(head); got != Passed {
		t.Errorf("after both have passed, the branch is %s", got)
	}
}
