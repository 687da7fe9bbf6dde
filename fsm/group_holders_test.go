package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func groupedJob(name, group string, perBuild bool, needs ...string) pipeline.Job {
	concurrency := &pipeline.Concurrency{Group: group, Limit: 1, PerBuild: perBuild}
	return pipeline.Job{Name: name, Needs: needs, Concurrency: concurrency}
}

// wantGroupFull checks that a job has a reason to wait, and cannot be placed.
func (env trustEnv) wantGroupFull(id JobID) {
	env.t.Helper()
	env.wantWait(id, "in use by")
	env.want(ErrGroupFull, Command{AssignJob: &AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
}

func TestGroupExcludesTheOtherKindOfFile(t *testing.T) {
	for _, name := range []string{"production", "Production", "acme/api/production"} {
		for _, order := range [][2]uint32{{1, 3}, {3, 1}} {
			env, group := newGrantEnv(t), inRunGroup("PRODUCTION", false)
			env.planPush("", "a", groupedJob("a", name, true), groupedJob("b", name, true, "a"),
				workflowJob("w/a", group), workflowJob("w/b", group, afterJobs("w/a")))
			waiting := JobID{Build: 1, Seq: order[1]}

			ref := env.start(JobID{Build: 1, Seq: order[0]})
			env.wantGroupFull(waiting)
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: Outcome{Status: Passed}}})
			env.wantGroupFull(waiting) // between the holder's two jobs

			env.run(JobID{Build: 1, Seq: order[0] + 1}, Passed)
			env.run(waiting, Passed)
		}
	}
}

func TestLessTrustedFileHoldsNoGroupOfTheOtherKind(t *testing.T) {
	jobs := []pipeline.Job{groupedJob("a", "g", false), workflowJob("w/a", inJobGroup("g"))}
	otherRepo := func(a *AddBuild) { a.Commit.Repo, a.Commit.CloneURL = "acme/web", apiURL+"2" }
	for _, pair := range [][2]Command{
		{request(EventPush, topicRef, nil), request(EventPush, mainRef, nil)},
		{request(EventPush, topicRef, otherRepo), request(EventPush, topicRef, nil)},
	} {
		for i := range jobs {
			env := newGrantEnv(t)
			_, holder := env.plan(pair[0], atHead, jobs[i])
			_, other := env.plan(pair[1], atHead, jobs[1-i])
			env.start(holder.ID)
			env.run(other.ID, Passed)
		}
	}
}

func TestKindsOfFileDoNotWaitForEachOther(t *testing.T) {
	env, y := newGrantEnv(t), inRunGroup("y", false)
	env.planPush("", "a", groupedJob("a", "x", true), workflowJob("w/a", y), groupedJob("b", "y", false, "a"),
		groupedJob("c", "x", true, "b"), workflowJob("w/b", y, inJobGroup("x"), afterJobs("w/a")))
	for seq := range uint32(5) {
		env.run(JobID{Build: 1, Seq: seq + 1}, Passed)
	}
}

func TestHeldJobKeepsNoWorkflowWaiting(t *testing.T) {
	env, deploy := newGrantEnv(t), groupedJob("deploy", "g", true, "test")
	deploy.When.Manual = true
	env.planPush("", "a", groupedJob("test", "g", true), deploy, workflowJob("w/a", inJobGroup("g")))
	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.run(JobID{Build: 1, Seq: 3}, Passed)
}
