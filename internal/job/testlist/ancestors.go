package testlist

// This file finds the callers of this process in /proc.

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// maxScript is the size in bytes up to which a script is read.
const maxScript = 1 << 20

// process is a directory in /proc.
type process string

// ancestors returns the callers of this process within its step, starting with the parent. A shell and its subshells
// are one caller.
func (r Report) ancestors() (callers []caller) {
	p := process("/proc/" + strconv.Itoa(os.Getppid()))
	for ; slices.Contains(p.list("environ"), Variable+"="+string(r)); p = p.parent() {
		argv := p.list("cmdline")
		if last := len(callers) - 1; last >= 0 && slices.Equal(callers[last].argv, argv) {
			callers = callers[:last] // a subshell may have closed the script
		}
		callers = append(callers, caller{argv: argv, read: p.readScript})
	}
	return callers
}

func (p process) path(name string) string { return string(p) + "/" + name }

// list returns the entries of environ or cmdline. There is at least one, which may be empty.
func (p process) list(name string) []string {
	return strings.Split(strings.TrimSuffix(readRegular(p.path(name)), "\x00"), "\x00")
}

func (p process) parent() process {
	_, rest, _ := strings.Cut(readRegular(p.path("status")), "\nPPid:\t")
	pid, _, _ := strings.Cut(rest, "\n")
	return process("/proc/" + pid)
}

// readScript returns the text of a file that the process has named. It prefers an open file, because the process may
// have changed its directory.
func (p process) readScript(name string) string {
	if rest, ok := strings.CutPrefix(name, "/proc/self/"); ok {
		return readRegular(p.path(rest))
	}
	if filepath.IsAbs(name) {
		return readRegular(name)
	}

	open, _ := os.ReadDir(p.path("fd")) // without them, the directory is tried
	for _, entry := range open {
		link := p.path("fd/" + entry.Name())
		if target, err := os.Readlink(link); err == nil && strings.HasSuffix(target, filepath.Join("/", name)) {
			return readRegular(link)
		}
	}
	return readRegular(p.path("cwd/" + name))
}

// readRegular returns the text of a regular file, or "". Reading a pipe would take its data from the shell.
func readRegular(name string) string {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || info.Size() > maxScript {
		return ""
	}

	data, err := os.ReadFile(name)
	if err != nil {
		return ""
	}
	return string(data)
}
