package latepush

import (
	"context"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/heads"
)

func TestBranchExists(t *testing.T) {
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://forge.test/acme/api.git", SHA: "a", Ref: "refs/heads/nightly", Event: fsm.EventPush,
	}
	s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}, {AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}},
	})

	for listed, want := range map[string]bool{c.Ref: true, "refs/tags/nightly": false} {
		d := Detector{
			State: func() *fsm.State { return s },
			Look:  func(context.Context, string) ([]heads.Head, error) { return []heads.Head{{Ref: listed, SHA: "b"}}, nil },
		}
		if got := d.BranchExists(t.Context(), c.Repo, "nightly"); got != want {
			t.Errorf("the remote lists %s: got %t", listed, got)
		}
	}
}
