package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

func TestLintChecksTheActionsOfAPipeline(t *testing.T) {
	for _, tt := range []struct {
		uses, want string
		valid      bool
	}{
		{"./good", "", true},
		{"./missing", `narwhal.yml:5:15: warning: uses: "./missing" has no action.yml`, true},
		{"./bad", "bad/action.yml:1:", false},
		{"actions/deploy-pages@v4", "narwhal.yml:5:15: uses: actions/deploy-pages needs GitHub's Pages", false},
	} {
		t.Chdir(t.TempDir())
		for name, text := range map[string]string{
			"narwhal.yml":     "jobs:\n  a:\n    matrix: {n: [1, 2]}\n    steps:\n      - uses: " + tt.uses + "\n        if: false\n",
			"good/action.yml": "runs: {using: node24, main: main.js}\n",
			"bad/action.yml":  "runs: {using: node24}\n",
		} {
			if dir, _, nested := strings.Cut(name, "/"); nested {
				if err := os.Mkdir(dir, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		var out bytes.Buffer
		cmd := lintCommand()
		cmd.SetArgs([]string{"narwhal.yml"})
		cmd.SetOut(&out)
		cmd.SetErr(new(bytes.Buffer))
		cmd.SilenceUsage = true
		err := cmd.ExecuteContext(t.Context())
		if got := out.String(); (err == nil) != tt.valid || !strings.HasPrefix(got, tt.want) || strings.Count(got, "\n") != min(len(tt.want), 1) {
			t.Errorf("%s: error %v, output:\n%s", tt.uses, err, got)
		}
	}
}
