package runnertools

// This file covers "python3 -m pip" and "python3 -m venv". They call no missing command, so no shim runs.

import (
	_ "embed" // for pythonScript
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	// pythonFile is beside scriptFile.
	pythonFile = "python_modules.py"
	// pythonHook is read at each start of the system's Python, also of one that a step installs.
	pythonHook = pythonDir + "/dist-packages/narwhal-tools.pth"
	pythonDir  = "/usr/lib/python3"
)

//go:embed python_modules.py
var pythonScript string

// HookPython makes the system's Python request its missing modules with the script among the shims in dir. It needs root.
func (r Release) HookPython(dir string) error {
	if !slices.Contains(aptReleases, r) {
		return nil
	}
	if err := errors.Join(mkdir(pythonDir), mkdir(filepath.Dir(pythonHook))); err != nil {
		return err
	}

	return errors.Join(os.WriteFile(pythonHook, pythonHookLine(dir), 0o644), os.Chmod(pythonHook, 0o644))
}

// pythonHookLine returns the text of pythonHook. It does nothing in an image that a step creates from the job's files.
func pythonHookLine(dir string) []byte {
	const format = `import os, sys; sys.argv[:1] == ["-m"] and os.path.exists(%[1]q) and ` +
		`exec(open(%[1]q).read(), {"SHIMS": %[2]q})` + "\n"
	return fmt.Appendf(nil, format, filepath.Join(dir, pythonFile), dir)
}
