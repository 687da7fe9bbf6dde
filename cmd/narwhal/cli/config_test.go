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
