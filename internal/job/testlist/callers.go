package testlist

// This file follows a failure through the processes that have started the command. A shell does not reveal whether it
// will check an exit status, so their scripts are read.

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

var (
	shells = []string{"sh", "ash", "dash", "bash", "ksh", "zsh"}
	// wrappers are the programs that fail if their command does. Any other program may ignore the failure.
	wrappers = []string{"time", "timeout", "xargs"}
)

// caller is a process that has started the command, directly or not.
type caller struct {
	argv    []string
	read    func(name string) string // returns the text of a script, or ""
	noTests bool                     // the command failed only because its list was empty
}

// HandlesMissing reports whether shells handle the failure of all their calls of `narwhal split`. commandLines start
// with the shell that has the calls, and end with the step's. read returns the text of a script, or "".
func HandlesMissing(read func(name string) string, commandLines ...[]string) bool {
	var callers []caller
	for _, argv := range commandLines {
		callers = append(callers, caller{argv: argv, read: read})
	}
	return handles(callers, call.isSplit)
}

// CallerHandlesFailure reports whether the step handles a failure of this process.
func (r Report) CallerHandlesFailure(cause error, hasArgs bool) bool {
	callers := r.ancestors()
	for i := range callers {
		callers[i].noTests = errors.Is(cause, ErrNoTests)
	}

	return handles(callers, func(c call) bool { return c.isSplit() && c.mayBeThisProcess(hasArgs) })
}

// handles reports whether one of the callers checks the status of the failed command, and none discards it. The first
// caller has started that command, at one of the calls that match.
func handles(callers []caller, matches func(call) bool) bool {
	var all effect
	for _, c := range callers {
		name := path.Base(c.argv[0])
		found := discarded
		switch {
		case slices.Contains(wrappers, name):
			found = exits
		case slices.Contains(shells, name):
			name, found = c.trace(matches)
		}

		if found == 0 || found&discarded != 0 {
			return false
		}
		if found == checked {
			return true
		}

		all |= found
		matches = func(c call) bool { return c.runs(name) }
	}
	return all&checked != 0
}

// trace returns the name by which a shell was started, and the effects of a failure of the calls that match.
func (c caller) trace(matches func(call) bool) (name string, _ effect) {
	t := tracer{
		matches: matches, read: c.read, noTests: c.noTests,
		functions: make(map[string]*syntax.Stmt), tested: make(map[*syntax.Stmt]effect),
	}
	operands := t.options.set(c.argv[1:])
	if len(operands) == 0 {
		return "", discarded
	}

	name, script := c.argv[0], operands[0]
	if !t.options.inline {
		name = operands[0]
		script = c.read(name)
	}

	t.list(parse(script), position{status: exits, exit: exits, result: exits})
	return path.Base(name), t.found
}

// call is a simple command in a script.
type call struct {
	position
	stmt  *syntax.Stmt
	words []string
}

func (c call) isSplit() bool {
	i := slices.Index(c.words, "split")
	return i > 0 && (path.Base(c.words[i-1]) == "narwhal" || c.words[i-1] == expansion)
}

// runs reports whether the call may start the named program or script.
func (c call) runs(name string) bool {
	return slices.ContainsFunc(c.words, func(word string) bool { return path.Base(word) == name })
}

// mayBeThisProcess tells the calls of one script apart by their arguments, input and output.
func (c call) mayBeThisProcess(hasArgs bool) bool {
	args := c.words[slices.Index(c.words, "split")+1:]
	isLiteral := func(word string) bool { return !strings.ContainsAny(word, expansion+"*?[") }
	if !hasArgs && slices.ContainsFunc(args, isLiteral) {
		return false
	}
	if c.words[0] != "narwhal" { // a wrapper can replace the input and the output
		return true
	}

	for _, redirect := range c.stmt.Redirs {
		if name := text(redirect.Word); redirect.Op == syntax.RdrIn && redirect.N == nil && differsFromStdin(name) {
			return false
		}
	}

	redirectsOutput := slices.ContainsFunc(c.stmt.Redirs, func(r *syntax.Redirect) bool { return r.Op != syntax.RdrIn })
	if c.pipeWriter == c.stmt && !redirectsOutput && !mayBePipe(os.Stdout) {
		return false
	}
	return c.pipeReader != c.stmt || len(c.stmt.Redirs) > 0 || mayBePipe(os.Stdin)
}

// differsFromStdin reports whether the named file is known not to be the standard input.
func differsFromStdin(name string) bool {
	stdin, err := os.Stdin.Stat()
	if err != nil || strings.ContainsAny(name, expansion+`*?[~\`) {
		return false
	}

	file, err := os.Stat(name)
	return err != nil || !os.SameFile(file, stdin)
}

func mayBePipe(file *os.File) bool {
	info, err := file.Stat()
	return err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0
}
