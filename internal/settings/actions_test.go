package settings

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// Without a package mirror, a job that passed in 211aa235 would fail as soon as a program looked for an optional tool.
func TestOnlyNewRepositoriesInstallToolsByDefault(t *testing.T) {
	add := func(name string) fsm.Command {
		return fsm.Command{AddRepo: &fsm.AddRepo{Name: name, CloneURL: "https://forge.test/" + name, By: "ann"}}
	}
	state, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: 11}}, add("acme/old"),
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}, add("acme/new"),
	})
	for repo, want := range map[string]bool{"acme/old": false, "acme/new": true, "acme/*": true, "": true} {
		if got := !For(state, repo).Actions().NoToolInstall; got != want {
			t.Errorf("%q installs tools: %t, want %t", repo, got, want)
		}
	}

	on := &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: InstallTools, Value: "true"}}, By: "ann"}
	state, _ = fsm.Apply(state, 2, 1, []fsm.Command{{ChangeSettings: on}})
	if For(state, "acme/old").Actions().NoToolInstall {
		t.Error("the cluster's setting does not apply to an old repository")
	}
}
