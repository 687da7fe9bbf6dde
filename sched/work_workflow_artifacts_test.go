package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// artifactRun is a build of independent jobs. Job 1 is in one workflow, and jobs 2 to 5 are in another.
type artifactRun struct {
	t   *testing.T
	s   *fsm.State
	now time.Time
}

func newArtifactRun(t *testing.T) *artifactRun {
	r := &artifactRun{t: t, s: fsm.New()}
	r.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	r.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	commit := fsm.Commit{Repo: "acme/api", SHA: "aaaa", Event: fsm.EventPush, Ref: "refs/heads/main"}
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: commit}})
	plan := &pipeline.Pipeline{}
	for i, file := range []string{"other.yml", "ci.yml", "ci.yml", "ci.yml", "ci.yml"} {
		name := fmt.Sprint("j", i+1)
		spec := &jobspec.Spec{File: file, Key: name, RunsIf: jobspec.Succeeded}
		plan.Jobs = append(plan.Jobs, pipeline.Job{Name: name, Workflow: spec})
	}
	r.run(1, 0, fsm.Outcome{Status: fsm.Passed, Plan: plan})
	return r
}

func (r *artifactRun) apply(c fsm.Command) {
	r.t.Helper()
	c.At = r.now
	next, results := fsm.Apply(r.s, r.s.Index()+1, 1, []fsm.Command{c})
	if results[0].Err != nil {
		r.t.Fatalf("%+v: %v", c, results[0].Err)
	}
	r.s = next
}

// run runs a job's next attempt, and returns the artifacts that it was assigned, as JOB/ID.
func (r *artifactRun) run(build fsm.BuildID, seq uint32, o fsm.Outcome) string {
	r.t.Helper()
	j, _ := r.s.Job(fsm.JobID{Build: build, Seq: seq})
	ref := fsm.AttemptRef{Job: j.ID, N: len(j.Attempts) + 1}
	r.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: ref.Job, N: ref.N, Node: "n1"}})
	ref.Token.Index = r.s.Index()
	var seen []string
	for job, a := range Work(r.s, ref).Artifacts {
		for _, named := range a.Named {
			seen = append(seen, fmt.Sprint(job, "/", named.ID))
		}
	}
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: o}})
	slices.Sort(seen)
	return strings.Join(seen, " ")
}

func uploads(ids ...uint64) *fsm.Artifacts {
	a := &fsm.Artifacts{Archive: fsm.Blob{Digest: "archive"}}
	for _, id := range ids {
		a.Named = append(a.Named, fsm.NamedArtifact{Name: fmt.Sprint(id), ID: id})
	}
	return a
}

func TestWorkflowJobsSeeTheArtifactsOfTheirRun(t *testing.T) {
	r := newArtifactRun(t)
	for i, step := range []struct {
		seq     uint32
		outcome fsm.Outcome
		sees    string
	}{
		{1, fsm.Outcome{Status: fsm.Passed, Artifacts: uploads(1)}, ""},
		{2, fsm.Outcome{Status: fsm.Passed, Artifacts: uploads(2, 3)}, ""},
		{3, fsm.Outcome{Status: fsm.Failed, Artifacts: uploads(4)}, "j2/2 j2/3"},
		{4, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Artifacts: uploads(5), DeletedArtifacts: []uint64{3}},
			"j2/2 j2/3 j3/4"},
		{5, fsm.Outcome{Status: fsm.Passed, DeletedArtifacts: []uint64{1, 2}}, "j2/2 j2/3 j3/4"},
		{4, fsm.Outcome{Status: fsm.Passed}, "j2/3 j3/4"},
	} {
		if got := r.run(1, step.seq, step.outcome); got != step.sees {
			t.Errorf("step %d sees %q, want %q", i, got, step.sees)
		}
	}
	if other, _ := r.s.Job(fsm.JobID{Build: 1, Seq: 1}); other.Attempts[0].Artifacts == nil {
		t.Error("a job has deleted the artifact of another workflow")
	}
	b, _ := r.s.Build(1)
	r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "retry", Commit: b.Commit, RetryOf: 1, Failed: true}})
	if got := r.run(2, 3, fsm.Outcome{Status: fsm.Passed}); got != "j2/3" {
		t.Errorf("the retry sees %q", got)
	}
}

func TestArtifactsOfARunAreLimited(t *testing.T) {
	r := newArtifactRun(t)
	var ids []uint64
	for id := range uint64(2000) {
		ids = append(ids, id+1)
	}
	r.run(1, 2, fsm.Outcome{Status: fsm.Passed, Artifacts: uploads(ids...)})
	r.run(1, 3, fsm.Outcome{Status: fsm.Passed, Artifacts: uploads(3000), DeletedArtifacts: ids[:1]})
	r.run(1, 4, fsm.Outcome{Status: fsm.Passed, Artifacts: uploads(3001)})
	for seq, want := range map[uint32]fsm.Status{3: fsm.Passed, 4: fsm.Errored} {
		if j, _ := r.s.Job(fsm.JobID{Build: 1, Seq: seq}); j.Status != want {
			t.Errorf("job %d is %s, want %s", seq, j.Status, want)
		}
	}
}
