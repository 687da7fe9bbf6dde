package checkout

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestReusedNameGetsNoEarlierPushes(t *testing.T) {
	t.Parallel()
	bundles := fakeBundles{}
	s := open(t, func(c *Config) { c.Bundles = bundles })
	push := func(repo fsm.RepoID, text string) fsm.Commit {
		o := newOrigin(t)
		c := fsm.Commit{Repo: "acme/api", Ref: "refs/heads/main", SHA: o.commit("refs/heads/main", files{"a": text})}
		c.Bundle = bundles.put(t, o.bundle(c.Ref))
		if err := s.Ensure(WithScope(t.Context(), Scope{Repo: repo}), c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	readable := func(c fsm.Commit) bool {
		_, err := s.ReadFile(t.Context(), c, "a")
		return err == nil
	}
	legacy, first, second := push(0, "legacy"), push(1, "first"), push(1, "second")
	if !readable(legacy) || !readable(first) || !readable(second) {
		t.Error("a push of the same repository removed earlier commits")
	}
	other := push(2, "other")
	if readable(legacy) || readable(first) || readable(second) {
		t.Error("the mirror still has commits of the repository that had the name before")
	}
	if !readable(other) {
		t.Error("the mirror lacks the new repository's commit")
	}
}
