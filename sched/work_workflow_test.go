package sched

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// push adds and plans a build of main. Its file has the jobs bump, lint and publish, which needs bump.
func (r *artifactRun) push(previous, sha, file string, changes ...func([]pipeline.Job)) fsm.BuildID {
	r.t.Helper()
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.com/acme/api", Event: fsm.EventPush, Ref: "refs/heads/main",
		SHA: sha, Previous: previous,
	}
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := r.s.BuildByKey(c.Key())

	plan := &pipeline.Pipeline{}
	for _, name := range []string{"bump", "lint", "publish"} {
		spec := &jobspec.Spec{File: file, Key: name, RunsIf: jobspec.Succeeded}
		plan.Jobs = append(plan.Jobs, pipeline.Job{Name: name, Workflow: spec})
	}
	plan.Jobs[2].Needs = []string{"bump"}
	for _, change := range changes {
		change(plan.Jobs)
	}

	r.run(b.ID, 0, fsm.Outcome{Status: fsm.Passed, Plan: plan, Ref: &fsm.RefCheck{Head: sha}})
	return b.ID
}

// wantRule checks the rule that a job gets after a change to it or its build.
func (r *artifactRun) wantRule(id fsm.JobID, change func(*fsm.Build, *fsm.Job), want jobspec.RefRule) {
	r.t.Helper()
	b, _ := r.s.Build(id.Build)
	j, _ := r.s.Job(id)
	b, j = new(*b), new(*j)
	change(b, j)

	var w link.Work
	addWorkflow(&w, r.s, b, j)
	if got := w.Workflow.OwnRef; !reflect.DeepEqual(got, want) {
		r.t.Errorf("%s has the rule %+v, want %+v", j.Name, got, want)
	}
}

func retried(b *fsm.Build, _ *fsm.Job) { b.RetryOf = 9 }

func deploys(_ *fsm.Build, j *fsm.Job) {
	j.Spec = new(*j.Spec)
	j.Spec.Environment = "production"
}

func TestRuleForTheBuildsOwnRef(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml")
	r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"bumped"}})
	lint, publish := fsm.JobID{Build: id, Seq: 2}, fsm.JobID{Build: id, Seq: 3}

	r.wantRule(publish, unchanged, jobspec.RefRule{})
	r.wantRule(publish, func(b *fsm.Build, _ *fsm.Job) { b.Commit.Bundle = "digest" }, jobspec.RefRule{Fixed: true})
	r.wantRule(publish, deploys, jobspec.RefRule{Guarded: true, Commits: []string{"bumped"}})
	r.wantRule(publish, retried, jobspec.RefRule{Guarded: true, Repeated: true, Commits: []string{"bumped"}})
	r.wantRule(lint, deploys, jobspec.RefRule{Guarded: true, Standalone: true})
	r.wantRule(lint, retried, jobspec.RefRule{Guarded: true, Standalone: true, Repeated: true})
}

func unchanged(*fsm.Build, *fsm.Job) {}

func TestJobsBeforeADeploymentOrAnApprovalAreGuarded(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[2].Environment = "production" })
	r.wantRule(fsm.JobID{Build: id, Seq: 1}, unchanged, jobspec.RefRule{Guarded: true, Standalone: true})
	r.wantRule(fsm.JobID{Build: id, Seq: 2}, unchanged, jobspec.RefRule{})

	id = r.push("b", "c", "release.yml", func(jobs []pipeline.Job) {
		jobs[0].Steps = []pipeline.Step{{Name: "ship", When: pipeline.When{Manual: true}}}
	})
	r.wantRule(fsm.JobID{Build: id, Seq: 1}, unchanged, jobspec.RefRule{Guarded: true, Standalone: true})
}

func TestRetryFollowsThePushOfItsEarlierRun(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml")
	first, _ := r.s.Build(id)
	failed := func(commit string) fsm.Outcome {
		return fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Commits: []string{commit}}
	}

	r.run(id, 1, failed("first"))
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "in the build", Commit: first.Commit, RetryOf: id, RetryJob: 1}})
	want := jobspec.RefRule{Guarded: true, Standalone: true, Repeated: true, Commits: []string{"first"}}
	r.wantRule(fsm.JobID{Build: id, Seq: 1}, unchanged, want)

	r.run(id, 1, failed("second"))
	r.run(id, 2, fsm.Outcome{Status: fsm.Passed})
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "as a new build", Commit: first.Commit, RetryOf: id, Failed: true}})
	want.Commits = []string{"first", "second"}
	r.wantRule(fsm.JobID{Build: id + 1, Seq: 1}, unchanged, want)
}

func TestJobFollowsThePushOfItsMatrix(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[1].Workflow.Key = "bump" })
	r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"bumped"}})
	r.wantRule(fsm.JobID{Build: id, Seq: 2}, deploys, jobspec.RefRule{Guarded: true, Standalone: true, Commits: []string{"bumped"}})
}

func TestSerialMatrixExpectsThePushOfItsEarlierJob(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) {
		jobs[1].Workflow.Key = "bump"
		jobs[1].Workflow.MaxParallel = 1
	})
	second := fsm.JobID{Build: id, Seq: 2}
	r.wantRule(second, deploys, jobspec.RefRule{Guarded: true, Standalone: true})

	r.run(id, 1, fsm.Outcome{Status: fsm.Passed})
	r.wantRule(second, deploys, jobspec.RefRule{Guarded: true})
}

// retry retries a job and its dependents.
func (r *artifactRun) retry(id fsm.BuildID, seq uint32, rollback bool) {
	r.t.Helper()
	b, _ := r.s.Build(id)
	key := fmt.Sprint("retry-", r.s.Index())
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: key, Commit: b.Commit, RetryOf: id, RetryJob: seq, Rollback: rollback, By: "user"}})
}

func TestRollbackRepeatsTheCheckoutOfTheLastPass(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml")
	r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"deployed"}})
	r.run(id, 2, fsm.Outcome{Status: fsm.Passed, CheckedOut: "another push"})
	r.run(id, 3, fsm.Outcome{Status: fsm.Passed, CheckedOut: "deployed"})

	r.retry(id, 1, false)
	r.run(id+1, 1, fsm.Outcome{Status: fsm.Passed})
	r.run(id+1, 3, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, CheckedOut: "failed"})

	r.retry(id+1, 1, true)
	r.wantRule(fsm.JobID{Build: id + 2, Seq: 3}, unchanged, jobspec.RefRule{Fixed: true, Earlier: "deployed"})
	r.wantRule(fsm.JobID{Build: id + 2, Seq: 2}, unchanged, jobspec.RefRule{Fixed: true, Guarded: true})
}

func TestJobAfterARollback(t *testing.T) {
	for name, tt := range map[string]struct {
		created []string
		want    jobspec.RefRule
	}{
		"keeps the commit":              {nil, jobspec.RefRule{Fixed: true, Guarded: true}},
		"refuses the rollback's pushes": {[]string{"rebased"}, jobspec.RefRule{Guarded: true, AfterRollbackCommit: true}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newArtifactRun(t)
			id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[0].When.Manual = true })
			r.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: id, Seq: 1}, Approve: true, Rollback: true, By: "user"}})
			r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: tt.created})
			r.wantRule(fsm.JobID{Build: id, Seq: 3}, unchanged, tt.want)

			r.run(id, 3, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, CheckedOut: jobspec.Refused})
			r.retry(id, 3, true)
			r.wantRule(fsm.JobID{Build: id, Seq: 3}, unchanged, jobspec.RefRule{Fixed: true, Guarded: true})
		})
	}
}

func TestRollbackIgnoresThePushOfAnEarlierRollback(t *testing.T) {
	r := newArtifactRun(t)
	failed := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}
	id := r.push("", "b", "release.yml")
	r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"bumped"}})
	r.run(id, 2, fsm.Outcome{Status: fsm.Passed})
	r.run(id, 3, failed)

	r.retry(id, 1, true)
	r.run(id+1, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"rebased"}})
	failed.CheckedOut = jobspec.Refused
	r.run(id+1, 3, failed)

	r.retry(id+1, 3, true)
	r.wantRule(fsm.JobID{Build: id + 2, Seq: 3}, unchanged, jobspec.RefRule{Fixed: true, Guarded: true, Commits: []string{"bumped"}})
}

func TestJobExpectsNoPushFromAJobWithoutCredentials(t *testing.T) {
	withSecret := func(j *pipeline.Job) { j.Workflow.Secrets = []string{"TOKEN"} }
	for name, c := range map[string]struct {
		executor string
		change   func(needed *pipeline.Job)
		want     bool
	}{
		"no credentials":     {"docker", func(*pipeline.Job) {}, true},
		"a secret":           {"docker", withSecret, false},
		"the host's account": {"process", func(*pipeline.Job) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newArtifactRun(t)
			r.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Executor: c.executor}}})
			r.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Name: "TOKEN", Sealed: []byte("sealed")}}})

			id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) {
				c.change(&jobs[0])
				jobs[2].Workflow.Checkouts = []jobspec.Checkout{{Ref: "main", OwnRef: true}}
			})
			r.run(id, 1, fsm.Outcome{Status: fsm.Passed})
			r.wantRule(fsm.JobID{Build: id, Seq: 3}, deploys, jobspec.RefRule{Guarded: true, Standalone: c.want})
		})
	}
}
