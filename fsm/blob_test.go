package fsm

import (
	"maps"
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// A build's bundles and artifacts are needed until the build has ended.
func TestNeeded(t *testing.T) {
	s := New()
	do := func(c Command) {
		t.Helper()
		next, results := Apply(s, s.Index()+1, 1, []Command{c})
		if results[0].Err != nil {
			t.Fatalf("%+v: %v", c, results[0].Err)
		}
		s = next
	}
	want := func(digests ...string) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(s.Needed())); !slices.Equal(got, digests) {
			t.Errorf("Needed() = %q, want %q", got, digests)
		}
	}
	run := func(seq uint32, o Outcome) {
		t.Helper()
		id := JobID{Build: 1, Seq: seq}
		do(Command{AssignJob: &AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
		j, _ := s.Job(id)
		a, _ := j.Current()
		do(Command{FinishAttempt: &FinishAttempt{Ref: j.Ref(a), Outcome: o}})
	}
	do(Command{UpsertNode: &UpsertNode{Node: Node{ID: "n1", Name: "n1", Incarnation: 1, Capacity: pipeline.Resources{CPU: 1 << 20}}}})
	do(Command{AddBuild: &AddBuild{Key: "k", Commit: Commit{
		Repo: "acme/api", SHA: "a", Bundle: "bundle", BundleBases: []Blob{{Digest: "base"}},
	}}})
	want("base", "bundle")
	run(0, Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "build"}, {Name: "deploy"}}}})
	run(1, Outcome{Status: Passed, Artifacts: &Artifacts{Archive: Blob{Digest: "archive", Holders: []NodeID{"n1"}}}})
	want("archive", "base", "bundle")
	run(2, Outcome{Status: Passed})
	want()
}
