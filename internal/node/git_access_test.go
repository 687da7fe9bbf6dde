package node

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestGitAccess(t *testing.T) {
	commands := []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}}
	for id, reserved := range map[fsm.NodeID][]string{
		"any": nil, "group": {"other/x", "acme/**"}, "environment": {"acme/api:production"}, "other": {"acme/web"},
	} {
		commands = append(commands, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: id, ReservedFor: reserved}}})
	}
	s, _ := fsm.Apply(fsm.New(), 1, 1, commands)
	for id, want := range map[fsm.NodeID]bool{
		"any": true, "group": true, "environment": true, "other": false, "witness": false, "": false,
	} {
		if err := checkGitAccess(s, gitAccess{Node: id, Repo: "acme/api"}); (err == nil) != want {
			t.Errorf("node %q: got %v, want access %v", id, err, want)
		}
	}
}
