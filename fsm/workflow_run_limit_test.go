package fsm

// The admin of a repository protects a branch. The build that follows its run must not pass a limit of the cluster.

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// afterRun runs a workflow on ref, and then the workflows in between, each following the last. It returns job, as
// planned by the build that follows them.
func (env trustEnv) afterRun(ref string, job pipeline.Job, between ...string) (*Build, *Job) {
	env.t.Helper()
	env.configure("acme/api", ProtectedRefsSetting, "refs/**", ownRepoOnly)
	env.planAsking(pushOfCommit("", "m"), "workflow_run", skipsTests)

	first := env.planAsking(request(EventPush, ref, nil), "workflow_run", workflowJob("first/test"))
	env.run(JobID{Build: first.ID, Seq: 1}, Passed)
	return env.planFollowing(job, between...)
}

// planFollowing is the part of afterRun that follows the first run.
func (env trustEnv) planFollowing(job pipeline.Job, between ...string) (*Build, *Job) {
	env.t.Helper()
	for _, workflow := range between {
		id := env.newest().ID
		env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{workflowJob(workflow + "/test")}}})
		env.run(JobID{Build: id, Seq: 1}, Passed)
	}

	id := env.newest().ID
	env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}})
	return env.first(id)
}

// refusalsAfterRun has the refusal that is expected after a run of each ref.
var refusalsAfterRun = map[string]string{mainRef: "", topicRef: "follows a run of " + topicRef}

func TestRepositoryAdminCannotWidenALimitThroughWorkflowRuns(t *testing.T) {
	for name, c := range map[string]struct {
		owner, ref string
		between    []string
		refusal    string
	}{
		"the cluster's secret": {"", topicRef, nil, refusalsAfterRun[topicRef]},
		"through another run":  {"", topicRef, []string{"second"}, refusalsAfterRun[topicRef]},
		"after main":           {"", mainRef, []string{"second"}, ""},
		"own secret":           {"acme/api", topicRef, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			env.setKeyOf(c.owner, protectedOnly)
			env.configure("acme/api", CapabilitiesSetting, "docker:protected", "") // no job uses this limit

			_, j := env.afterRun(c.ref, usesKey, c.between...)
			env.wantRefusal(j, c.refusal)
		})
	}
}

func TestRunOfAnExcludedRefLeadsToNoTrigger(t *testing.T) {
	for ref, refusal := range refusalsAfterRun {
		t.Run(ref, func(t *testing.T) {
			env := newTriggerEnv(t, "acme/api")
			env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})

			_, j := env.afterRun(ref, triggersDeploy)
			j = env.trigger(j, mainRef)
			if started := j.Downstream != 0; started != (refusal == "") {
				t.Fatalf("job is %s %q, want the refusal %q", j.Status, j.Message, refusal)
			}
			if refusal != "" {
				env.wantRefusal(j, refusal)
			}
		})
	}
}

// The dispatched build would get the secret, with inputs from the artifacts of that run.
func TestRunOfAnExcludedRefLeadsToNoDispatch(t *testing.T) {
	for ref, want := range map[string]error{mainRef: nil, topicRef: ErrInvalid} {
		t.Run(ref, func(t *testing.T) {
			env := newDispatchEnv(t, "write")
			env.setKeyOf("", protectedOnly)

			b, j := env.afterRun(ref, dispatchingJob())
			env.start(j.ID)
			_, j = env.first(b.ID)
			env.want(want, dispatchOf(j, mainRef, "1"))
		})
	}
}

func TestExcludedRefCountsAfterADispatch(t *testing.T) {
	env := newDispatchEnv(t, "write")
	env.setKeyOf("", protectedOnly)
	env.configure("acme/api", ProtectedRefsSetting, "refs/**", ownRepoOnly)
	env.planAsking(pushOfCommit("", "m"), "workflow_run", skipsTests)

	dispatcher := env.running(request(EventPush, topicRef, nil), dispatchingJob())
	dispatched := env.planAsking(dispatchOf(dispatcher, topicRef, "1"), "", workflowJob("first/test"))
	env.run(JobID{Build: dispatched.ID, Seq: 1}, Passed)

	_, j := env.planFollowing(usesKey, "second")
	env.wantRefusal(j, refusalsAfterRun[topicRef])
}

// The retry of an archived build has only the commit of the original.
func TestExcludedRefCountsWithoutTheSourceOfABuild(t *testing.T) {
	for ref, refusal := range refusalsAfterRun {
		t.Run(ref, func(t *testing.T) {
			env := newGrantEnv(t)
			env.setKeyOf("", protectedOnly)
			original, _ := env.afterRun(ref, usesKey, "second")

			id := env.must(Command{AddBuild: &AddBuild{Key: "again", Commit: original.Commit, By: "ann"}}).Build
			env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{usesKey}}})
			_, j := env.first(id)
			env.wantRefusal(j, refusal)
		})
	}
}
