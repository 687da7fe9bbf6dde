package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// TestStatusGroupsKeepTheirPositions checks that added jobs do not move the statuses that were sent to a forge.
func TestStatusGroupsKeepTheirPositions(t *testing.T) {
	jobs := []*Job{{Kind: KindPlan}}
	add := func(parent uint32, spec pipeline.Job) {
		jobs = append(jobs, &Job{ID: JobID{Seq: uint32(len(jobs))}, Name: spec.Name, Kind: KindRun, Spec: &spec, Parent: parent})
	}
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for _, g := range statusGroups(jobs) {
			text := fmt.Sprint(g.name, " ", g.matrix)
			for _, j := range g.jobs {
				text += fmt.Sprint(" ", j.ID.Seq)
			}
			got = append(got, text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	deferred := &pipeline.Deferred{Job: "x"}
	add(0, pipeline.Job{Name: "one", Deferred: deferred})
	add(0, pipeline.Job{Name: "m (1)", Of: "m", Deferred: deferred})
	add(0, pipeline.Job{Name: "m (2)", Of: "m", Deferred: deferred})
	add(0, pipeline.Job{Name: "each", Deferred: deferred})
	add(0, pipeline.Job{Name: "g"})
	expect("one false 1", "m true 2 3", "m (1) false 2", "m (2) false 3", "each false 4", "g false 5")

	add(5, pipeline.Job{Name: "plan g", Deferred: &pipeline.Deferred{File: "jobs.yml"}})
	for _, j := range jobs[1:] {
		if j.Spec.Deferred != nil {
			j.Kind, j.Placeholder, j.Spec = KindPlan, j.Spec, followUpSpec(j.Spec)
			j.Name = j.Spec.Name
		}
	}
	add(3, pipeline.Job{Name: "m (2)", Of: "m"})
	add(1, pipeline.Job{Name: "one"})
	add(4, pipeline.Job{Name: "each (a)", Of: "each"})
	add(4, pipeline.Job{Name: "each (b)", Of: "each"})
	add(6, pipeline.Job{Name: "g/a"})
	expect("one false 8", "m true 2 7", "m (1) false 2", "m (2) false 7", "each true 9 10", "g false 5",
		"plan g false 6", "each (a) false 9", "each (b) false 10", "g/a false 11")
}
