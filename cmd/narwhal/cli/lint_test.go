package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func TestLintConfirmsValidFile(t *testing.T) {
	const (
		valid   = "jobs:\n  test:\n    steps:\n      - command: make\n"
		warning = "jobs:\n  test:\n    steps:\n      - command: |\n          ! grep x y\n          make\n"
		invalid = "jobs:\n  test:\n    stepz: []\n"
	)
	for _, tt := range []struct {
		name, file string
		flags      []string
		stdout     string // expected substring; empty if stdout must be empty
		stderr     string
		code       int
	}{
		{name: "valid", file: valid, stderr: "narwhal: standard input is valid\n"},
		{name: "warning", file: warning, stdout: "warning", stderr: "narwhal: standard input is valid (1 warning)\n"},
		{name: "invalid", file: invalid, stdout: "stepz", code: exit.Usage},
		{name: "JSON", file: valid, flags: []string{"--json"}, stdout: `"errors": []`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr strings.Builder
			cmd := lintCommand()
			cmd.SilenceErrors, cmd.SilenceUsage = true, true
			cmd.SetArgs(append([]string{"-"}, tt.flags...))
			cmd.SetIn(strings.NewReader(tt.file))
			cmd.SetOut(&stdout)
			cmd.SetErr(&stderr)
			err := cmd.ExecuteContext(t.Context())
			if status, _ := errors.AsType[exit.Error](err); status.Code != tt.code || (err == nil) != (tt.code == 0) {
				t.Errorf("got error %v, want exit status %d", err, tt.code)
			}
			if got := stdout.String(); !strings.Contains(got, tt.stdout) || (got == "") != (tt.stdout == "") {
				t.Errorf("stdout = %q, want %q", got, tt.stdout)
			}
			if stderr.String() != tt.stderr {
				t.Errorf("stderr = %q, want %q", stderr.String(), tt.stderr)
			}
		})
	}
}
