package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
)

func TestSettingValue(t *testing.T) {
	secret := api.Setting{Name: "webhook-secret", Kind: "text", Secret: true}
	list, variable := api.Setting{Name: "allow-protocol", Kind: "list"}, api.Setting{Name: "var.A", Kind: "file"}
	for _, c := range []struct {
		setting     api.Setting
		args        []string
		stdin, want string // want is empty for an error
	}{
		{secret, nil, "\ufeffswordfish \r\n", "swordfish"},
		{secret, []string{"swordfish"}, "", ""},
		{secret, nil, "", ""},
		{list, []string{"https", "ssh"}, "", "https,ssh"},
		{variable, nil, "one\r\n two\r\n", "one\n two"},
		{variable, []string{"one two"}, "", "one two"},
		{variable, []string{"one", "two"}, "", ""},
		{variable, []string{"one\ntwo"}, "", ""},
		{api.Setting{Name: "ca-bundle", Kind: "file"}, []string{"ca.pem"}, "", ""},
	} {
		cmd := &cobra.Command{}
		cmd.SetIn(strings.NewReader(c.stdin))
		got, err := settingValue(cmd, &valueFlags{}, c.setting, c.args)
		if got != c.want || (err != nil) != (c.want == "") || err != nil && strings.Contains(err.Error(), "swordfish") {
			t.Errorf("%s with %q and input %q: got %q, error %v", c.setting.Name, c.args, c.stdin, got, err)
		}
	}
}

func TestAddedValue(t *testing.T) {
	for _, c := range []struct {
		setting     api.Setting
		added, want string // want is empty for an error
	}{
		{api.Setting{Name: "runs-on", Own: true, Value: "* cpu=2"}, "gpu skip # none yet", "gpu skip # none yet\n* cpu=2"},
		{api.Setting{Name: "runs-on", Own: true, Value: "* cpu=2\ngpu skip"}, "gpu skip", "gpu skip\n* cpu=2"},
		{api.Setting{Name: "runs-on", Value: "* cpu=2"}, "gpu skip", "gpu skip"},
		{api.Setting{Name: "capabilities", Kind: "list", Value: "docker"}, "image-build,docker", "docker,image-build"},
		{api.Setting{Name: "capabilities", Kind: "list"}, "docker", "docker"},
		{api.Setting{Name: "default-image", Kind: "text", Value: "a"}, "b", ""},
	} {
		if got, err := addedValue(c.setting, c.added); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%q added to %q: got %q, error %v", c.added, c.setting.Value, got, err)
		}
	}
}
