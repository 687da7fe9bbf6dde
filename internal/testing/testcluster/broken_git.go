package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// BreakableGit is a git program that can fail for single processes.
type BreakableGit struct{ dir string }

// GitFault is a shell command that runs before git, with its arguments.
type GitFault string

// The ways in which git can fail.
const (
	GitCrashes GitFault = `echo "git: Input/output error" >&2; exit 126`
	// GitOffline affects only the commands that contact a server.
	GitOffline GitFault = `case " $* " in *" fetch "* | *" ls-remote "* | *" clone "*)
		echo "fatal: unable to connect: Connection refused" >&2; exit 128; esac`
)

// AllProcesses is the process ID with which a fault affects every process.
const AllProcesses = -1

// NewBreakableGit writes the program to a new directory.
func NewBreakableGit(dir string) (*BreakableGit, error) {
	git, err := exec.LookPath("git")
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}

	script := fmt.Sprintf(`#!/bin/sh
for fault in %[1]q/$PPID %[1]q/%[2]d; do
	if [ -e "$fault" ]; then eval "$(cat "$fault" 2>/dev/null)"; fi
done
exec %[3]q "$@"
`, dir, AllProcesses, git)
	return &BreakableGit{dir}, os.WriteFile(filepath.Join(dir, "git"), []byte(script), 0o700)
}

// Env returns the entry of Options.Env with which processes use the program.
func (g *BreakableGit) Env() string { return "PATH=" + g.dir + ":" + os.Getenv("PATH") }

// Break gives a fault to the git commands of a process.
func (g *BreakableGit) Break(pid int, fault GitFault) (repair func() error, err error) {
	path := filepath.Join(g.dir, strconv.Itoa(pid))
	return func() error { return os.Remove(path) }, os.WriteFile(path, []byte(fault), 0o600)
}
