package sched

import (
	"reflect"
	"testing"
	"time"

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
	r.wantRule(publish, retried, jobspec.RefRule{Guarded: true, Commits: []string{"bumped"}})
	r.wantRule(lint, deploys, jobspec.RefRule{Guarded: true, Standalone: true})
	r.wantRule(lint, retried, jobspec.RefRule{Guarded: true})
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
	r.wantRule(fsm.JobID{Build: id, Seq: 1}, unchanged, jobspec.RefRule{Guarded: true, Commits: []string{"first"}})

	r.run(id, 1, failed("second"))
	r.run(id, 2, fsm.Outcome{Status: fsm.Passed})
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "as a new build", Commit: first.Commit, RetryOf: id, Failed: true}})
	r.wantRule(fsm.JobID{Build: id + 1, Seq: 1}, unchanged, jobspec.RefRule{Guarded: true, Commits: []string{"first", "second"}})
}

func TestJobFollowsThePushOfItsMatrix(t *testing.T) {
	r := newArtifactRun(t)
	id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[1].Workflow.Key = "bump" })
	r.run(id, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"bumped"}})
	r.wantRule(fsm.JobID{Build: id, Seq: 2}, deploys, jobspec.RefRule{Guarded: true, Standalone: true, Commits: []string{"bumped"}})
}

func TestPushBesideAJobWithCredentialsIsNotKnownToBeAnothers(t *testing.T) {
	for name, tt := range map[string]struct {
		secret string
		delay  time.Duration // from the end of bump to the push
		want   []string
	}{
		"personal token":  {"PAT", time.Second, nil},
		"long afterwards": {"PAT", time.Hour, []string{"c"}},
		"read-only token": {"GITHUB_TOKEN", time.Second, []string{"c"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newArtifactRun(t)
			r.now = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
			id := r.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[0].Workflow.Secrets = []string{tt.secret} })
			r.run(id, 1, fsm.Outcome{Status: fsm.Passed})

			r.now = r.now.Add(tt.delay)
			r.push("b", "c", "release.yml")
			r.wantRule(fsm.JobID{Build: id, Seq: 3}, deploys, jobspec.RefRule{Guarded: true, Later: tt.want})
		})
	}
}

func TestPushWhoseJobMayBeSkippedIsNotKnownToBeAnothers(t *testing.T) {
	r := newArtifactRun(t)
	publish := fsm.JobID{Build: r.push("", "b", "release.yml"), Seq: 3}
	r.push("b", "bumped", "release.yml", func(jobs []pipeline.Job) {
		jobs[0].Needs = []string{"lint"}
		jobs[0].Workflow.RunsIf = 0
	})
	r.wantRule(publish, deploys, jobspec.RefRule{Guarded: true})
}

func TestOnlyPushesThatRunTheJobAreKnownToBeOthers(t *testing.T) {
	for name, tt := range map[string]struct {
		pushes [][3]string // the previous commit, the new one, and the workflow that it starts
		want   []string
	}{
		"two pushes":             {[][3]string{{"b", "c", "release.yml"}, {"c", "d", "release.yml"}}, []string{"c", "d"}},
		"after an unbuilt push":  {[][3]string{{"bumped", "c", "release.yml"}}, nil},
		"before an unbuilt push": {[][3]string{{"b", "c", "release.yml"}, {"bumped", "d", "release.yml"}}, []string{"c"}},
		"another workflow":       {[][3]string{{"b", "bumped", "ci.yml"}, {"bumped", "c", "release.yml"}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newArtifactRun(t)
			publish := fsm.JobID{Build: r.push("", "b", "release.yml"), Seq: 3}
			for _, p := range tt.pushes {
				r.push(p[0], p[1], p[2])
			}
			r.wantRule(publish, deploys, jobspec.RefRule{Guarded: true, Later: tt.want})
		})
	}
}
