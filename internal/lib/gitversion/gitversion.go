// Package gitversion finds the git program and rejects versions that narwhal does not support.
package gitversion

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// The oldest supported version, which is that of Debian 11.
const oldestMajor, oldestMinor = 2, 30

const timeout = 30 * time.Second

// ErrTooOld is returned when git is older than 2.30.
var ErrTooOld = errors.New("git is too old")

// Git is an installed git program.
type Git struct {
	Path         string
	Major, Minor int
}

// AtLeast reports whether the version is major.minor or newer.
func (g Git) AtLeast(major, minor int) bool {
	return g.Major > major || g.Major == major && g.Minor >= minor
}

// Find looks for git in PATH and checks its version.
func Find() (Git, error) {
	path, err := exec.LookPath("git")
	if err != nil {
		return Git{}, fmt.Errorf("%w; install git %d.%d or newer", err, oldestMajor, oldestMinor)
	}

	var out strings.Builder
	cmd := exec.Command(path, "version")
	cmd.Stdout = &out
	cmd.WaitDelay = timeout
	if err = cmd.Start(); err == nil {
		defer time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() }).Stop()
		err = cmd.Wait()
	}
	if err != nil {
		return Git{}, fmt.Errorf("run %s version: %w", path, err)
	}
	return parse(path, strings.TrimSpace(out.String()))
}

func parse(path, output string) (Git, error) {
	g := Git{Path: path}
	if _, err := fmt.Sscanf(output, "git version %d.%d", &g.Major, &g.Minor); err != nil {
		return Git{}, fmt.Errorf("%s version printed %q, which is not a git version", path, output)
	}
	if !g.AtLeast(oldestMajor, oldestMinor) {
		return Git{}, fmt.Errorf("%w: %s is %s; install git %d.%d or newer", ErrTooOld, path, output, oldestMajor, oldestMinor)
	}
	return g, nil
}
