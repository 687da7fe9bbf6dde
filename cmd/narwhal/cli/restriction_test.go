package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestRestrictionFlags(t *testing.T) {
	for args, want := range map[string]string{
		"":                                 `{}`,
		"--refs main,v* --events push,tag": `{"refs":["main","v*"],"events":["push","tag"]}`,
		"--events push":                    `{"events":["push"]}`,
		"--unrestricted":                   `{"refs":[],"events":[]}`,
		"--unrestricted --refs main":       `{"refs":["main"],"events":[]}`,
		"--refs=":                          "--refs is empty",
		"--events pr":                      "--events: unknown event",
		"--refs v* --events push":          "--refs: refs/tags/v* matches tags",
	} {
		var flags restrictionFlags
		cmd := &cobra.Command{}
		flags.register(cmd)
		if err := cmd.ParseFlags(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		change, err := flags.change(cmd)
		got, _ := json.Marshal(change)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.HasPrefix(string(got), want) {
			t.Errorf("%q: got %s, want %s", args, got, want)
		}
	}
}
