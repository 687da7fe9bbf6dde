package fsm

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// identifiedRepo returns a state in which a webhook has given acme/api the ID 7.
func identifiedRepo(t *testing.T, version uint, added bool) *repoEnv {
	env := newRepoEnv(t, version)
	if added {
		env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
	}
	env.must(pushOf("acme/api", apiURL, "a", RepoFacts{ID: "7"}))
	return env
}

func TestAnotherIDDisablesRepo(t *testing.T) {
	for _, added := range []bool{false, true} {
		env := identifiedRepo(t, stateversion.SafeDefaults, added)
		env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "a", RepoFacts{ID: "8"})) // a fork has the same commit

		// Neither a redelivery from the old repository nor another change of the record enables it.
		env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", DefaultBranch: "main", By: "ann"}})
		env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "b", RepoFacts{ID: "7"}))
		env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "b", RepoFacts{}))
		if env.RepoEnabled("acme/api") {
			t.Errorf("added %t: polls and schedules continue", added)
		}

		env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
		replay := func(sha string) Command {
			c := pushOf("acme/api", apiURL, sha, RepoFacts{ID: "7"})
			c.AddBuild.Commit.ReceivedAt = time.Unix(1, 0)
			return c
		}
		env.must(replay("b"))
		env.must(pushOf("acme/api", apiURL, "c", RepoFacts{ID: "8"}))
		env.want(ErrInvalid, replay("d"))
		env.must(pushOf("acme/api", apiURL, "e", RepoFacts{ID: "8"}))

		env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
		env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "f", RepoFacts{ID: "9"}))
	}
}

func TestOnlyTheForgeDisablesRepo(t *testing.T) {
	other := RepoFacts{ID: "8"}
	request := pushOf("acme/api", apiURL, "b", other)
	request.AddBuild.Commit.Unverified = true

	for name, c := range map[string]Command{
		"a request":                 request,
		"a mirror":                  pushOf("acme/api", "https://mirror.test/acme/api.git", "b", other),
		"a mirror on the same host": pushOf("acme/api", "https://forge.test:3000/acme/api.git", "b", other),
	} {
		for _, added := range []bool{false, true} {
			t.Log(name, added)
			env := identifiedRepo(t, stateversion.SafeDefaults, added)
			env.must(c)
			env.must(pushOf("acme/api", apiURL, "c", RepoFacts{ID: "7"}))
			env.want(ErrRepoDisabled, pushOf("acme/api", apiURL, "d", other))
		}
	}

	identifiedRepo(t, stateversion.Outcomes, true).must(pushOf("acme/api", apiURL, "b", other))
}

func TestIDFromTheAPIDisablesRepo(t *testing.T) {
	env := newRepoEnv(t, stateversion.SafeDefaults)
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})
	observe := func(id string) Command {
		return Command{ObserveRepo: &ObserveRepo{Name: "acme/api", CloneURL: apiURL, ForgeID: id}}
	}

	for i, step := range []struct {
		command Command
		enabled bool
	}{
		{observe("7"), true},
		{observe("8"), false},
		{observe(""), false},
		{linkOf("acme/api", ForgeLink{ForgeID: "8"}), true},
	} {
		env.must(step.command)
		if env.RepoEnabled("acme/api") != step.enabled {
			t.Errorf("after command %d: enabled = %t", i, !step.enabled)
		}
	}
}
