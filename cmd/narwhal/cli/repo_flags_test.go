package cli

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
)

func readRepoFlags(stdin string, args ...string) (api.RepoOptions, []string, error) {
	var flags repoFlags
	cmd := &cobra.Command{}
	flags.register(cmd)
	cmd.SetIn(strings.NewReader(stdin))
	if err := cmd.ParseFlags(args); err != nil {
		return api.RepoOptions{}, nil, err
	}
	return flags.read(cmd)
}

func TestRepoFlags(t *testing.T) {
	options, unset, err := readRepoFlags("\ufeffci:token\r\n",
		"--credentials-file", "-", "--poll", "0", "--enabled=false", "--var", "A=b=c,d", "--set", "keep-builds=5")
	want := map[string]string{"clone-credentials": "ci:token", "enabled": "false", "var.A": "b=c,d", "keep-builds": "5"}
	if err != nil || !maps.Equal(options.Settings, want) || !slices.Equal(unset, []string{"poll"}) {
		t.Errorf("got %v, unset %v and error %v, want %v and poll unset", options.Settings, unset, err, want)
	}
	for _, args := range [][]string{
		{"--set", "webhook-secret=hunter22"},
		{"--credentials-file", "ci:hunter22"},
		{"--credentials-file", "-", "--webhook-secret-file", "-"},
		{"--var", "A"},
	} {
		if _, _, err := readRepoFlags("", args...); err == nil || strings.Contains(err.Error(), "hunter22") {
			t.Errorf("%v: got %v, want an error without the secret", args, err)
		}
	}
}
