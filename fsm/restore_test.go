package fsm

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func TestEachRestoreNeedsAConfirmation(t *testing.T) {
	epoch := func(n uint64) Command { return Command{RaiseEpoch: &RaiseEpoch{Epoch: n}} }
	upgrade := Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}}
	confirm := Command{ConfirmRestore: &ConfirmRestore{By: "ann"}}

	for name, c := range map[string]struct {
		commands []Command
		pending  bool
	}{
		"new cluster":                 {[]Command{upgrade, epoch(1)}, false},
		"restored before the upgrade": {[]Command{epoch(5), upgrade}, false},
		"restored":                    {[]Command{upgrade, epoch(5)}, true},
		"confirmed":                   {[]Command{upgrade, epoch(5), confirm, epoch(5)}, false},
		"restored again":              {[]Command{upgrade, epoch(5), confirm, epoch(6)}, true},
	} {
		env := newRepoEnv(t, stateversion.Outcomes)
		for _, command := range c.commands {
			env.must(command)
		}

		if got := env.UnconfirmedRestore(); (got != "") != c.pending {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestRestoresReuseNoRepoID(t *testing.T) {
	env := newRepoEnv(t, stateversion.SafeDefaults)
	backup, seen := env.State, make(map[RepoID]bool)

	for _, epoch := range []uint64{1, 1_800_000_000, 1_800_000_001} {
		env.State = backup
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: epoch}})
		env.must(Command{AddRepo: &AddRepo{Name: "acme/added", CloneURL: apiURL, By: "ann"}})
		env.must(pushOf("acme/api", apiURL, "a", RepoFacts{}))

		for r := range env.Repos() {
			if seen[r.ID] || r.ID >= 1<<53 {
				t.Errorf("in epoch %d, %s has the ID %d", epoch, r.Name, r.ID)
			}
			seen[r.ID] = true
		}
	}
}

func TestCopyRepeatsNoDeployment(t *testing.T) {
	for name, c := range map[string]struct {
		missed, confirmed bool
		want              Status
	}{
		"poll":           {missed: true, want: Held},
		"webhook":        {want: Queued},
		"confirmed poll": {missed: true, confirmed: true, want: Queued},
	} {
		env, forge := newStatusEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging"}})
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
		if c.confirmed {
			env.must(Command{ConfirmRestore: &ConfirmRestore{By: "ann"}})
		}

		push := request(EventPush, mainRef, func(a *AddBuild) { a.Missed = c.missed })
		_, j := env.plan(push, atHead, pipeline.Job{Name: "deploy", Environment: "staging"})
		statuses := slices.Collect(env.Notifications(forge))
		if j.Status != c.want || (len(statuses) == 0) != (c.want == Held) {
			t.Errorf("%s: the deployment is %s, with %d commit statuses; want %s", name, j.Status, len(statuses), c.want)
		}

		if c.want == Held {
			env.must(Command{DecideJob: &DecideJob{Job: j.ID, Approve: true, By: "ann"}})
		}
		env.run(j.ID, Passed)
		statuses = slices.Collect(env.Notifications(forge))
		if len(statuses) != 2 || statuses[0].Build.Status != Passed {
			t.Errorf("%s: got the statuses %+v, want a success of the build and of its job", name, statuses)
		}
	}
}
