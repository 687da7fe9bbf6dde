package fsm

import "testing"

// The branch moves from a to b and c, and back to a. The last webhook arrives first.
func TestFirstWebhookOvertakesOthers(t *testing.T) {
	env := newRepoEnv(t, StateVersion)
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann", Link: &ForgeLink{WebhookURL: hookURL}}})
	env.must(Command{SeeHeads: &UpdateRefs{Repo: "acme/api", CloneURL: apiURL, Done: true, Heads: []RefUpdate{{Ref: mainRef, SHA: "a"}}}})
	push := func(previous, sha string) *Build {
		b, _ := env.Build(env.must(request(EventPush, mainRef, func(add *AddBuild) {
			add.Commit.Previous = previous
			add.Commit.SHA = sha
		})).Build)
		return b
	}

	push("c", "a")
	if late := push("a", "b"); late.RefState != RefUnchecked {
		t.Errorf("the late push is built without asking the remote: %q", late.RefState)
	}
}
