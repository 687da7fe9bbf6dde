package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func TestLintWorkflows(t *testing.T) {
	const (
		job       = "jobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n"
		valid     = "on: push\n" + job + "      - run: make\n"
		useAction = "on: push\n" + job + "      - uses: ./tool\n"
		unusable  = "runs:\n  using: composite\n  steps:\n    - uses: ./../outside\n"
		ci        = ".github/workflows/ci.yml"
	)
	type files map[string]string
	for _, tt := range []struct {
		name           string
		files          files
		args, stdin    string
		stdout, stderr string // expected substrings; empty if the stream must be empty
		code           int
	}{
		{name: "file", files: files{ci: valid}, args: ci, stderr: ci + " is valid\n"},
		{name: "by content", files: files{"x.yml": valid}, args: "x.yml", stderr: "x.yml is valid\n"},
		{name: "standard input", args: "-", stdin: valid, stderr: "standard input is valid\n"},
		{name: "repository", files: files{ci: valid}, stderr: ".github/workflows/ is valid\n"},
		{name: "directory", files: files{ci: valid, ".gitea/workflows/a.yml": "x"}, args: ".github/workflows", stderr: "is valid"},
		{name: "pipeline first", files: files{ci: "x", "narwhal.yml": "jobs: {a: {steps: [{command: x}]}}"}, stderr: "narwhal.yml is valid"},
		{name: "pipeline with on", files: files{"narwhal.yml": valid}, args: "narwhal.yml", stdout: `use "when"`, code: exit.Usage},
		{name: "missing", args: ci, code: exit.Usage},
		{name: "invalid YAML", files: files{ci: "on: ["}, args: ci, stdout: "invalid YAML", code: exit.Failed},
		{name: "unsupported", files: files{ci: valid + "    snapshot: a\n"}, stdout: ci + ":7:5: snapshot", code: exit.Failed},
		{name: "not run here", files: files{ci: strings.Replace(valid, "ubuntu", "windows", 1)},
			stdout: ci + ":4:14: warning: runs-on", stderr: "is valid (1 warning)"},
		{name: "warning", files: files{ci: useAction}, stdout: ci + ":6:9: warning", stderr: "is valid (1 warning)"},
		{name: "local action", files: files{"r/" + ci: useAction, "r/tool/action.yml": unusable}, args: "r/" + ci,
			stdout: "r/tool/action.yml:4:13: uses", code: exit.Failed},
		{name: "action", files: files{"tool/action.yml": unusable}, args: "tool", stdout: "tool/action.yml:4:13", code: exit.Failed},
		{name: "several", files: files{ci: valid, "x.yml": valid}, args: ci + " x.yml", stderr: "each of the 2 files is valid\n"},
		{name: "several with one action", files: files{ci: useAction, "x.yml": useAction, "tool/action.yml": unusable},
			args: "x.yml " + ci + " tool", stdout: "tool/action.yml:4:13", code: exit.Failed},
		{name: "several with a mistake", files: files{ci: "on: [", "x.yml": valid}, args: "x.yml " + ci,
			stdout: "invalid YAML", code: exit.Failed},
		{name: "several with a pipeline", files: files{ci: valid, "narwhal.yml": "jobs: {a: {steps: [{command: x}]}}"},
			args: ci + " narwhal.yml", code: exit.Usage},
		{name: "several with a missing one", files: files{ci: valid}, args: ci + " x.yml", code: exit.Usage},
		{name: "JSON", files: files{ci: "on: push"}, args: "--json", stdout: `"file": "` + ci, code: exit.Failed},
		{name: "expand", files: files{ci: valid}, args: "--expand " + ci, stdout: valid},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for name, text := range tt.files {
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			var stdout, stderr strings.Builder
			cmd := lintCommand()
			cmd.SilenceErrors, cmd.SilenceUsage = true, true
			cmd.SetArgs(append([]string{}, strings.Fields(tt.args)...))
			cmd.SetIn(strings.NewReader(tt.stdin))
			cmd.SetOut(&stdout)
			cmd.SetErr(&stderr)
			err := cmd.ExecuteContext(t.Context())
			if status, _ := errors.AsType[exit.Error](err); status.Code != tt.code || (err == nil) != (tt.code == 0) {
				t.Errorf("got error %v, want exit status %d", err, tt.code)
			}
			for _, stream := range [][2]string{{stdout.String(), tt.stdout}, {stderr.String(), tt.stderr}} {
				if got, want := stream[0], stream[1]; strings.Count(got, want) != 1 {
					t.Errorf("output = %q, want %q", got, want)
				}
			}
		})
	}
}
