package executor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIptablesDisabled(t *testing.T) {
	for _, c := range []struct {
		args, config string
		want         bool
	}{
		{"-H fd:// --containerd=/run/containerd.sock", `{}`, false},
		{"-H fd:// --debug --iptables=false", `{}`, true},
		{"--iptables --ip6tables=false", ``, false},
		{"", `{"iptables": false}`, true},
	} {
		file := filepath.Join(t.TempDir(), "daemon.json")
		if err := os.WriteFile(file, []byte(c.config), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := iptablesDisabled(strings.Fields("dockerd --config-file " + file + " " + c.args)); got != c.want {
			t.Errorf("%q with %s: got %t", c.args, c.config, got)
		}
	}
}
