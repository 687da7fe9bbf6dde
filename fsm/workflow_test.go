package fsm

// Package outcomes compares generated workflows with GitHub's rules. The tests here cover what its model leaves out.

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// workflowJob returns the job with a name of the form WORKFLOW/ID.
func workflowJob(name string, changes ...func(*pipeline.Job)) pipeline.Job {
	file, id, _ := strings.Cut(name, "/")
	j := pipeline.Job{Name: name, Pipeline: file, Steps: []pipeline.Step{{Name: "make"}}, Workflow: &jobspec.Spec{
		File: file + ".yml", Workflow: strings.ToUpper(file), Key: id, Title: id, RunsIf: jobspec.Succeeded,
	}}
	for _, change := range changes {
		change(&j)
	}
	return j
}

func afterJobs(names ...string) func(*pipeline.Job) { return func(j *pipeline.Job) { j.Needs = names } }

func runsAlways(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.AllStates }

func inRunGroup(name string, cancel bool) func(*pipeline.Job) {
	return func(j *pipeline.Job) {
		j.Workflow.Groups = append(j.Workflow.Groups, jobspec.Group{Name: name, CancelInProgress: cancel, Holder: j.Workflow.File})
	}
}

func inJobGroup(name string) func(*pipeline.Job) {
	return func(j *pipeline.Job) {
		j.Workflow.Groups = append(j.Workflow.Groups, jobspec.Group{Name: name, Holder: j.Name})
	}
}

// pushOfCommit returns the webhook that moves main from one commit to the next.
func pushOfCommit(previous, sha string) Command {
	return request(EventPush, mainRef, func(a *AddBuild) { a.Commit.Previous, a.Commit.SHA = previous, sha })
}

func (env trustEnv) planPush(previous, sha string, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	b, _ := env.plan(pushOfCommit(previous, sha), &RefVerification{Result: Verified, Head: sha}, jobs...)
	return b
}

// wantJobs checks the statuses of a build's jobs after the plan job.
func (env trustEnv) wantJobs(b BuildID, want ...Status) {
	env.t.Helper()
	var got []Status
	for j := range env.Jobs(b) {
		got = append(got, j.Status)
	}
	if !slices.Equal(got[1:], want) {
		env.t.Errorf("the jobs of build %d are %s, want %s", b, got[1:], want)
	}
}

func (env trustEnv) wantWait(id JobID, reason string) {
	env.t.Helper()
	j, _ := env.Job(id)
	if got := env.WorkflowWait(j); j.Status != Queued || (got == "") != (reason == "") || !strings.Contains(got, reason) {
		env.t.Errorf("job %s is %s with the reason %q, want %q", id, j.Status, got, reason)
	}
}

func TestWorkflowGroupDeadlock(t *testing.T) {
	env := newGrantEnv(t)
	env.planPush("", "a",
		workflowJob("p/a", inRunGroup("x", false)), workflowJob("p/b", afterJobs("p/a"), inRunGroup("x", false), inJobGroup("y")),
		workflowJob("q/a", inRunGroup("y", false), inJobGroup("X")),
		workflowJob("r/a", inRunGroup("z", false), inJobGroup("Z")))
	env.wantWait(JobID{Build: 1, Seq: 3}, "concurrency group x: in use by p.yml of build 1")
	env.want(ErrGroupFull, Command{AssignJob: &AssignJob{Job: JobID{Build: 1, Seq: 3}, N: 1, Node: "n1", Incarnation: 1}})
	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.wantJobs(1, Passed, Errored, Queued, Queued)
	env.wantWait(JobID{Build: 1, Seq: 3}, "")
	env.wantWait(JobID{Build: 1, Seq: 4}, "")
}

func TestOlderCommitDoesNotCancelTheHead(t *testing.T) {
	env, job := newGrantEnv(t), workflowJob("ci/test", inRunGroup("g", true))
	env.must(pushOfCommit("", "a"))
	env.planPush("a", "b", job)
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(1), Outcome: Outcome{
		Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}, Verification: behindHead,
	}}})
	env.wantJobs(1, Canceled)

	old, _ := env.Build(1)
	env.plan(env.retry(old, nil), behindHead, job)
	env.wantWait(JobID{Build: 2, Seq: 1}, "")
	env.wantWait(JobID{Build: 3, Seq: 1}, "of build 2")
}

func TestWorkflowGroupsAreSeparate(t *testing.T) {
	fork := func(n int) Command {
		return request(EventPullRequest, fmt.Sprintf("refs/pull/%d/head", n), func(a *AddBuild) {
			a.Commit.Fork, a.Commit.PullRequest = true, n
		})
	}
	otherRepo := request(EventPush, mainRef, func(a *AddBuild) { a.Commit.Repo, a.Commit.CloneURL = "acme/web", apiURL+"2" })
	for name, builds := range map[string][2]Command{
		"two forks": {fork(1), fork(2)}, "two repositories": {request(EventPush, topicRef, nil), otherRepo},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			for _, add := range builds {
				env.plan(add, atHead, workflowJob("ci/test", inRunGroup("g", true)))
			}
			env.wantWait(JobID{Build: 1, Seq: 1}, "")
			env.wantWait(JobID{Build: 2, Seq: 1}, "")
		})
	}
}

// Every upload has the same github.ref, so all have the same group.
func TestUploadReplacesOnlyItsEarlierVersion(t *testing.T) {
	upload := func(n int, by, ref string) Command {
		return request(EventManual, ref, func(a *AddBuild) {
			a.Key, a.By, a.Commit.SHA = fmt.Sprint("upload", n), by, fmt.Sprint(n)
			a.Commit.Bundle, a.Commit.Holders, a.Commit.CloneURL, a.Commit.Forge = strings.Repeat(fmt.Sprint(n), 64), []NodeID{"n1"}, "", ""
		})
	}
	for _, second := range []struct {
		by, ref string
		first   Status
	}{{"ann", topicRef, Canceled}, {"bob", topicRef, Queued}, {"ann", topicRef + "2", Queued}} {
		env, job := newGrantEnv(t), workflowJob("ci/test", inRunGroup("refs/pull/0/merge", true))
		env.plan(upload(1, "ann", topicRef), nil, job)
		env.plan(upload(2, second.by, second.ref), nil, job)
		env.wantJobs(1, second.first)
	}
}

// Neither kind of file cancels the jobs of the other, even with the same name for a group.
func TestGroupsOfWorkflowsAndPipelineFile(t *testing.T) {
	env := newGrantEnv(t)
	own := pipeline.Job{Name: "build", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1, CancelInProgress: true, PerBuild: true}}
	env.planPush("", "a", own, workflowJob("p/test", inRunGroup("g", true)), workflowJob("q/test"))
	env.planPush("a", "b", own)
	env.wantJobs(1, Canceled, Queued, Queued)
	env.planPush("b", "c", workflowJob("p/test", inRunGroup("g", true)))
	env.wantJobs(1, Canceled, Canceled, Queued)
	env.wantJobs(2, Queued)
}

func TestRepeatedCancelKeepsCleanupJobs(t *testing.T) {
	env := newGrantEnv(t)
	env.planPush("", "a", workflowJob("ci/test"), workflowJob("ci/clean", afterJobs("ci/test"), runsAlways))
	env.must(Command{CancelBuild: &CancelBuild{Build: 1, By: "ann"}})
	env.must(Command{CancelBuild: &CancelBuild{Build: 1, By: "ann"}})
	env.wantJobs(1, Canceled, Queued)
	env.must(Command{CancelBuild: &CancelBuild{Build: 1, By: "ann", Force: true}})
	env.wantJobs(1, Canceled, Canceled)
}

func TestInvalidWorkflowJobDoesNotFailFast(t *testing.T) {
	env := newGrantEnv(t)
	matrix := func(j *pipeline.Job) { j.Of, j.FailFast = "ci/test", true }
	env.planPush("", "a", workflowJob("ci/test (1)", matrix),
		workflowJob("ci/test (2)", matrix, func(j *pipeline.Job) { j.Workflow.Failure = "no Windows" }),
		workflowJob("ci/test (3)", matrix))
	env.wantJobs(1, Queued, Errored, Queued)
}

func TestRetryOfWorkflowJob(t *testing.T) {
	env := newGrantEnv(t)
	onFailure := func(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.Failed }
	b := env.planPush("", "a", workflowJob("ci/test"), workflowJob("ci/ship", afterJobs("ci/test")),
		workflowJob("ci/alert", afterJobs("ci/ship"), onFailure), workflowJob("ci/slow"))
	env.run(JobID{Build: 1, Seq: 1}, Failed)
	env.wantJobs(1, Failed, Skipped, Queued, Queued)
	if j, _ := env.Job(JobID{Build: 1, Seq: 2}); !strings.Contains(j.Message, "ci/test did not pass") {
		t.Errorf("the reason of the skip is %q", j.Message)
	}
	env.must(env.retry(b, func(a *AddBuild) { a.RetryJob = 1 }))
	env.wantJobs(1, Queued, Blocked, Blocked, Queued)

	env.must(Command{CancelBuild: &CancelBuild{Build: 1, By: "ann"}})
	env.must(env.retry(b, func(a *AddBuild) { a.RetryJob = 1 }))
	env.run(JobID{Build: 2, Seq: 1}, Passed)
	env.wantJobs(2, Passed, Queued, Blocked, Canceled)
}

func TestWorkflowDeploymentNeedsRollback(t *testing.T) {
	env := newGrantEnv(t)
	env.must(setProduction(nil))
	deploy := workflowJob("ci/deploy", func(j *pipeline.Job) { j.Environment = "production" }, inJobGroup("deploy"))
	old := env.planPush("", "a", deploy)
	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.planPush("a", "b", deploy)
	env.run(JobID{Build: 2, Seq: 1}, Passed)
	env.want(ErrRollback, env.retry(old, func(a *AddBuild) { a.RetryJob = 1 }))
	env.must(env.retry(old, func(a *AddBuild) { a.RetryJob, a.Rollback = 1, true }))
	env.run(JobID{Build: 3, Seq: 1}, Passed)
	if e, _ := env.Environment("acme/api", "production"); e.Current.SHA != "a" || e.Current.RollbackFrom != "b" {
		t.Errorf("the current deployment is %+v", e.Current)
	}
}

// A shell could read a restricted secret that a job gets without naming it, or change the input of a later deployment.
func TestWorkflowPrivileges(t *testing.T) {
	for name, change := range map[string]func(*pipeline.Job){
		"all secrets":  func(j *pipeline.Job) { j.Workflow.AllSecrets = true },
		"environments": func(j *pipeline.Job) { j.Workflow.Environments = []string{"staging", "production"} },
		"":             func(*pipeline.Job) {},
	} {
		env := newGrantEnv(t)
		env.must(setKey(env.restriction("main")))
		env.must(setProduction(nil, "ann"))
		b, j := env.plan(pushOfCommit("", "a"), atHead, workflowJob("ci/test", change))
		if _, privileged := env.policy().privileges(b, j); privileged != (name != "") {
			t.Errorf("%q: privileged is %v", name, privileged)
		}
	}
}

// workflowStatuses returns the pending statuses of workflows' jobs by name.
func (env trustEnv) workflowStatuses() map[string]Status {
	all := make(map[string]Status)
	for n := range values(env.notifications) {
		if n.Job != nil {
			all[n.Job.Name] = n.Job.Status
		}
	}
	return all
}

func TestSharedWorkflowStatus(t *testing.T) {
	pull := request(EventPullRequest, "refs/pull/1/head", func(a *AddBuild) { a.Commit.PullRequest = 1 })
	fork := request(EventPullRequest, "refs/pull/1/head", func(a *AddBuild) { a.Commit.PullRequest, a.Commit.Fork = 1, true })
	for name, c := range map[string]struct {
		second              Command
		first, result, want Status
	}{
		"a pull request does not hide a failure": {pull, Failed, Passed, Failed},
		"a pull request adds a failure":          {pull, Passed, Failed, Failed},
		"both pass":                              {pull, Passed, Passed, Passed},
		"a fork changes nothing":                 {fork, Passed, Failed, Passed},
	} {
		env, _ := newStatusEnv(t)
		env.plan(request(EventPush, topicRef, nil), atHead, workflowJob("ci/test"))
		env.run(JobID{Build: 1, Seq: 1}, c.first)
		env.plan(c.second, atHead, workflowJob("other/test"))
		env.run(JobID{Build: 2, Seq: 1}, c.result)
		if got := env.workflowStatuses(); len(got) != 1 || got["test"] != c.want {
			t.Errorf("%s: got %v, want test: %s", name, got, c.want)
		}
	}
}

func TestCancellationKeepsAPassBesideAnotherHeldJobWithItsName(t *testing.T) {
	env, _ := newStatusEnv(t)
	first, j := env.plan(request(EventPush, topicRef, nil), atHead, workflowJob("p/test"))
	env.run(j.ID, Passed)

	held := workflowJob("q/test", func(j *pipeline.Job) { j.When.Manual = true })
	env.plan(request(EventPush, topicRef+"2", nil), atHead, held)
	before := env.workflowStatuses()["test"]

	retry, _ := env.plan(env.retry(first, nil), atHead, workflowJob("p/test"))
	env.must(Command{CancelBuild: &CancelBuild{Build: retry.ID, By: "ann"}})
	if got := env.workflowStatuses()["test"]; before != Passed || got != Passed {
		t.Errorf("the status is %s before the canceled retry, and %s after it", before, got)
	}
}

func TestSkippedJobOfMainDoesNotHideAFailure(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("ci/test", func(j *pipeline.Job) { j.Skip = "only for pull requests" }))
	env.plan(request(EventPullRequest, "refs/pull/1/head", nil), atHead, workflowJob("ci/test"))
	env.run(JobID{Build: 2, Seq: 1}, Failed)
	if got := env.workflowStatuses()["test"]; got != Failed {
		t.Errorf("the status is %s", got)
	}
}

// A pull request from main takes its workflows also from its base branch, which need not be protected.
func TestWorkflowJobCannotTakeTheStatusOfABuild(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.plan(request(EventPullRequest, "refs/pull/1/head", nil), atHead,
		workflowJob("ci/test", func(j *pipeline.Job) { j.Workflow.Title = "Narwhal/push" }))
	if got, want := env.workflowStatuses(), "CI / Narwhal/push (pull_request)"; len(got) != 1 || got[want] == "" {
		t.Errorf("got %v, want only %q", got, want)
	}
}

// A snapshot has a copy of the commit for each status that is not sent yet.
func TestJobStatusOmitsThePayload(t *testing.T) {
	env, forge := newStatusEnv(t)
	env.configure("acme/api", settingWorkflows, "true", "")
	b, _ := env.plan(request(EventPush, mainRef, func(a *AddBuild) { a.Commit.Payload = []byte("body") }), atHead, workflowJob("ci/test"))
	last := slices.Collect(env.Notifications(forge))[1]
	if b.Commit.Payload == nil || last.Job == nil || last.Build.Commit.Payload != nil {
		t.Errorf("the build has the payload %q, and the status of %v has %q", b.Commit.Payload, last.Job, last.Build.Commit.Payload)
	}
}

func TestStatusesOfSkippedAndAddedJobs(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.must(setProduction(nil, "ann"))
	env.planPush("", "a", workflowJob("ci/test", func(j *pipeline.Job) { j.Deferred = &pipeline.Deferred{Job: j.Name} }),
		workflowJob("ci/docs", func(j *pipeline.Job) { j.Skip = "false" }), workflowJob("ci/ship", afterJobs("ci/test")),
		workflowJob("ci/deploy", func(j *pipeline.Job) { j.Environment = "production" }))
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: 1, Seq: 1}), Outcome: Outcome{Status: Passed, Plan: &pipeline.Pipeline{
		FollowUp: true, Jobs: []pipeline.Job{workflowJob("ci/test (1)"), workflowJob("ci/test (2)")},
	}}}})
	env.run(JobID{Build: 1, Seq: 5}, Passed)
	want := map[string]Status{"test": Queued, "test (1)": Passed, "test (2)": Queued, "docs": Skipped, "ship": Queued}
	if got := env.workflowStatuses(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	env.run(JobID{Build: 1, Seq: 6}, Failed)
	want["test"], want["test (2)"], want["ship"] = Failed, Failed, Canceled
	if got := env.workflowStatuses(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestProgramIsStoredOnce(t *testing.T) {
	const jobs, size = 256, 20 << 10
	var plan pipeline.Pipeline
	for i := range jobs { // two programs alternate, as in a matrix of calls
		plan.Jobs = append(plan.Jobs, workflowJob(fmt.Sprint("ci/test", i), func(j *pipeline.Job) {
			j.Workflow.Program, j.Skip = strings.Repeat(fmt.Sprint(i%2), size), "skipped"
		}))
	}
	encoded, _ := plan.Encode()
	packed, _ := plan.Pack()
	unpacked, err := pipeline.Unpack(packed)
	if err != nil {
		t.Fatal(err)
	}
	env := newGrantEnv(t)
	b := env.planPush("", "a", unpacked.Jobs...) // each command also restores a snapshot
	var snapshot bytes.Buffer
	_, _ = env.WriteTo(&snapshot)
	archived := env.Record(b).Encode()
	record, err := DecodeRecord(archived)
	if err != nil || max(len(encoded), snapshot.Len(), len(archived)) > jobs*size/10 {
		t.Fatalf("%v; the plan has %d bytes, the snapshot %d and the record %d", err, len(encoded), snapshot.Len(), len(archived))
	}
	for _, all := range [][]*Job{slices.Collect(env.Jobs(1)), record.Jobs} {
		for i, j := range all[1:] {
			got, first := j.workflow().Program, all[1+i%2].workflow().Program
			if got != plan.Jobs[i].Workflow.Program || unsafe.StringData(got) != unsafe.StringData(first) {
				t.Fatalf("job %s has another program, or its own copy", j.ID)
			}
		}
	}
}
