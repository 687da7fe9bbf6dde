package runnertools

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestPythonRequestsMissingPip uses a virtual environment as a Python without pip.
func TestPythonRequestsMissingPip(t *testing.T) {
	needs.Packages(t, "python3")
	dir := t.TempDir()
	request, shims, venv := filepath.Join(dir, "request"), filepath.Join(dir, "shims"), filepath.Join(dir, "venv")
	if out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-m", "venv", "--without-pip", venv).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	packages, _ := filepath.Glob(filepath.Join(venv, "lib", "*", "site-packages"))
	pip := filepath.Join(packages[0], "pip.py")
	writeScript(t, request, `echo "request $1" >&2; read -r _
		[ -z "$FAIL" ] && echo 'import sys; print(sys.argv[1:], input())' >`+pip)
	err := WriteShims(shims, []string{request})
	if err = errors.Join(err, os.WriteFile(filepath.Join(packages[0], "hook.pth"), pythonHookLine(shims), 0o644)); err != nil {
		t.Fatal(err)
	}

	path := "PATH=" + Release("debian12").WithShims("/bin", shims, false)
	for _, test := range []struct {
		env        []string
		args, want string
	}{
		{[]string{"PATH=/bin"}, "-m pip", "No module named pip"},
		{[]string{path}, "-m other pip", "No module named other"},
		{[]string{path, "FAIL=1"}, "-Impip", "request python3:pip"},
		{[]string{path}, "-u -m pip install -m x", "request python3:pip\n['install', '-m', 'x'] input"},
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(venv, "bin", "python3"), strings.Fields(test.args)...)
		cmd.Env, cmd.Stdin = test.env, strings.NewReader("input\n")
		out, _ := cmd.CombinedOutput()

		hasRequested := strings.HasPrefix(string(out), "request")
		if !strings.Contains(string(out), test.want) || hasRequested != strings.HasPrefix(test.want, "request") {
			t.Errorf("%s with %q printed %q, want %q", test.args, test.env, out, test.want)
		}
	}
}
