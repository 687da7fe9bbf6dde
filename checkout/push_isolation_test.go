package checkout

import (
	"path/filepath"
	"strings"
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
	legacy, first, second, other := push(0, "legacy"), push(1, "first"), push(1, "second"), push(2, "other")
	for c, want := range map[*fsm.Commit]fsm.RepoID{&legacy: 0, &first: 1, &second: 1, &other: 2} {
		for repo := range fsm.RepoID(3) {
			dir := filepath.Dir(s.RepoObjectsDir(repo, *c))
			objects := gitIn(t, dir, nil, "--git-dir="+dir, "cat-file", "--batch-check", "--batch-all-objects")
			if has := strings.Contains(objects, c.SHA); has != (repo == want) {
				t.Errorf("the mirror of repository %d has a commit of repository %d: %t", repo, want, has)
			}
		}
	}
}
