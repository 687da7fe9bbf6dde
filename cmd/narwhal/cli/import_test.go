package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func TestImportAndInit(t *testing.T) {
	const (
		complete   = "test: {image: alpine, script: [make check]}\n"
		incomplete = "test:\n  script: [make check]\n  release: {tag_name: v1}\n"
		workflow   = "{on: push, jobs: {a: {runs-on: ubuntu-latest, steps: [{run: make}]}}}"
		drone      = "kind: pipeline\nsteps: [{name: a, image: alpine, commands: [make drone]}]\n"

		localAction = "{on: push, jobs: {a: {runs-on: ubuntu-latest, steps: [{uses: ./a}]}}}"
	)
	type files = map[string]string
	for name, test := range map[string]struct {
		command        func() *cobra.Command
		args           string
		files          files
		status         int
		output, stderr string // parts; the output of init is its file
	}{
		"found":      {importCommand, "", files{".gitlab-ci.yml": complete}, 0, "make check", "complete"},
		"by content": {importCommand, "ci.yml", files{"ci.yml": drone}, 0, "make drone", "complete"},
		"incomplete": {importCommand, "", files{".gitlab-ci.yml": incomplete}, 1, "exit 1", ".gitlab-ci.yml:3: "},
		"workflow":   {importCommand, "", files{".github/workflows/ci.yml": workflow}, 0, "run: make", "ci.yml can run as it is"},
		"no files":   {importCommand, "", nil, 2, "", ""},
		"ambiguous":  {importCommand, "", files{".gitlab-ci.yml": complete, ".drone.yml": drone}, 2, "", ""},
		"chosen":     {importCommand, "--format drone", files{".gitlab-ci.yml": complete, ".drone.yml": drone}, 0, "make drone", ""},
		"not YAML":   {importCommand, "", files{".drone.yml": "a: [\n"}, 2, "", ""},
		"include": {importCommand, "app/.gitlab-ci.yml",
			files{"app/.gitlab-ci.yml": "include: /ci.yml\n", "app/ci.yml": complete}, 0, "make check", ""},
		"lint rejects": {importCommand, "", files{".github/workflows/ci.yml": localAction, "a/action.yml": "runs: 1"},
			1, "uses: ./a", "`narwhal lint` rejects"},
		"init, lint rejects": {initCommand, "--import", files{".github/workflows/ci.yml": localAction, "a/action.yml": "runs: 1"},
			1, "uses: ./a", "`narwhal lint` rejects"},
		"init offers":  {initCommand, "", files{".drone.yml": drone, "go.mod": ""}, 0, "go test", "narwhal import --format drone"},
		"init imports": {initCommand, "--import", files{".drone.yml": drone}, 0, "make drone", "complete"},
		"init refuses": {initCommand, "", files{".drone.yml": drone}, 1, "", "narwhal import --format drone"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for path, text := range test.files {
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
					t.Fatal(err)
				}
			}
			var stdout, stderr bytes.Buffer
			cmd := test.command()
			cmd.SilenceUsage = true
			cmd.SetArgs(append([]string{}, strings.Fields(test.args)...))
			cmd.SetIn(strings.NewReader(""))
			cmd.SetOut(&stdout)
			cmd.SetErr(&stderr)
			var status exit.Error
			if err := cmd.Execute(); err != nil && !errors.As(err, &status) {
				status.Code = exit.Failed
			}
			written, _ := os.ReadFile("narwhal.yml") // a missing file is empty output
			output := stdout.String() + string(written)
			if status.Code != test.status || !strings.Contains(output, test.output) || test.output == "" && output != "" ||
				!strings.Contains(stderr.String(), test.stderr) {
				t.Errorf("status %d, want %d\noutput:\n%s\nstderr:\n%s", status.Code, test.status, output, &stderr)
			}
		})
	}
}
