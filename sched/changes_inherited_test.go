package sched

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func (f *filteredBranch) pushTo(branch, before, sha string) fsm.BuildID {
	first, _ := f.s.Build(1)
	c := first.Commit
	c.Ref = "refs/heads/" + branch
	c.Before = before
	c.SHA = sha

	f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := f.s.BuildByKey(c.Key())
	return b.ID
}

func TestBranchKeepsInheritedChangesUntilMainHasPassed(t *testing.T) {
	pass := func(f *filteredBranch) { f.run(1, "") }
	fail := func(f *filteredBranch) { f.run(1, "api") }
	repair := func(f *filteredBranch) {
		fail(f)
		next := f.commit("api")
		f.planFile(next)
		f.run(next, "")
	}

	for name, tt := range map[string]struct {
		main         func(*filteredBranch)
		hasOwnChange bool
		want         bool
	}{
		"main is running":       {main: func(*filteredBranch) {}, want: true},
		"main has passed":       {main: pass},
		"main has more to test": {main: func(f *filteredBranch) { pass(f); f.planFile(f.commit("api")) }},
		"main has failed":       {main: fail, want: true},
		"main was repaired":     {main: repair, want: true},
		"an own change":         {main: pass, hasOwnChange: true, want: true},
	} {
		f := newFilteredBranch(t, "  api: {extends: .x, when: {path: api}}")
		f.planFile(f.commit("api"))

		api := pipeline.Job{Name: "api", Inherited: true, Changes: pipeline.Changes{Paths: []string{"api"}, Carried: true}}
		f.plan(f.pushTo("fix", "", "a"), api)

		api.Inherited = !tt.hasOwnChange
		api.Changes.Carried = !tt.hasOwnChange
		f.plan(f.pushTo("fix", "a", "b"), api)
		tt.main(f)

		w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.pushTo("fix", "b", "c")}})
		if got := len(w.Pending["api"].Paths) > 0; got != tt.want {
			t.Errorf("%s: the change is pending: %t, want %t", name, got, tt.want)
		}
	}
}
