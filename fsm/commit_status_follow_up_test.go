package fsm

import (
	"fmt"
	"maps"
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

// TestPlaceholderThatNeedsApprovalHasNoStatus checks that planning such a job sends no status for it, its dependents or
// its pipeline. A pending status would stay until a user decides, and a success would be for a job that never ran.
func TestPlaceholderThatNeedsApprovalHasNoStatus(t *testing.T) {
	held := map[string]Status{"api": Passed, "test": Passed}
	approved := map[string]Status{"api": Passed, "test": Passed, "cd": Queued, "ship": Queued, "tell": Queued}
	for name, test := range map[string]struct {
		option, planned string // of the placeholder, and of the job that replaces it; "" if planning fails
		want            map[string]Status
	}{
		"manual":    {"manual", "manual", held},
		"approvers": {"deploy=prod", "deploy=prod", held},
		"skipped": {"manual", "skip=tag",
			map[string]Status{"api": Passed, "test": Passed, "cd": Skipped, "ship": Skipped, "tell": Skipped}},
		"invalid": {"manual", "",
			map[string]Status{"api": Passed, "test": Passed, "cd": Errored, "ship": Errored, "tell": Canceled}},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGraphEnv(t)
			const forge, url = "forge/git.example.com", "https://git.example.com/acme/api.git"
			finish := func(job string, o Outcome) {
				env.mustRun("assign %s n1", job)
				env.apply([]Command{{FinishAttempt: &FinishAttempt{Ref: env.ref(job, nil), Outcome: o}}})
			}
			expect := func(want map[string]Status) {
				t.Helper()
				got := make(map[string]Status)
				for n := range env.state.Notifications(forge) {
					if n.Job != nil {
						got[n.Job.Name] = n.Job.Status
					}
				}
				if !maps.Equal(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			}
			env.apply([]Command{
				{AddRepo: &AddRepo{Name: "acme/api", CloneURL: url, By: "ann"}},
				{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "prod", Approvers: []string{"ann"}, By: "ann"}},
			})
			env.mustRun("listen %[1]s gitea\njobstatuses %[1]s on\npush acme/api aaaa url=%[2]s", forge, url)
			p := plan("test;pipeline=api,ship:test;pipeline=cd;"+test.option+",tell:ship;pipeline=cd", 1000, "")
			p.Jobs[1].Deferred = &pipeline.Deferred{Job: "ship"}
			finish("1.0", Outcome{Status: Passed, Plan: p})
			finish("1.1", Outcome{Status: Passed})
			expect(held)

			o := Outcome{Status: Errored, Cause: CauseConfig}
			if test.planned != "" {
				o = Outcome{Status: Passed, Plan: plan("ship;pipeline=cd;"+test.planned, 1000, "")}
				o.Plan.FollowUp = true
			}
			finish("1.2", o)
			expect(test.want)
			if name == "manual" {
				env.mustRun("approve 1.4")
				expect(approved)
			}
		})
	}
}
