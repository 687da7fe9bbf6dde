package supervise

// This file fails a step in which `narwhal split` has failed or was not found, unless its script handles that.

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testlist"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/pipeline"
)

var (
	splitCall = lazyregexp.New(`\bnarwhal\s+split\b`)
	// narwhalLookup matches commands that test whether narwhal is installed. They would find testlist.Guard's function.
	narwhalLookup = lazyregexp.New(`\b(command\s+-[vV]|type|hash)(\s+-\w+)?\s+["']?narwhal\b`)
	// notFound matches the message of a shell or of xargs. The group is the name of the shell or of its script.
	notFound = lazyregexp.New(
		`(?m)^(\S+): (?:(?:line )?\d+: )?narwhal: (?:not found|command not found|No such file or directory)\r?\n`)
)

// splitFailure returns the result of a step whose commands have passed, although `narwhal split` has not.
func splitFailure(res exitResult, err error) exitResult {
	return exitResult{
		status: fsm.Failed, cause: fsm.CauseFailure, exitCode: 1, usage: res.usage,
		message: fmt.Sprintf("`narwhal split` failed: %v", err),
	}
}

// splitReport returns the digests of the lists that the step has divided, or the failure of a call.
func (f valueFiles) splitReport() ([]string, error) {
	data, err := f.read(testlist.Variable)
	if err != nil || len(data) > maxValueFile { // the step has replaced the file, or its last line is cut off
		return nil, err
	}
	return testlist.Read(string(data))
}

// splitWatcher detects that a step's shell does not find `narwhal split`. testlist.Guard covers the step's own commands.
// For the scripts that they start, only the output shows it.
type splitWatcher struct {
	commands string
	shell    []string // the command line of the step's shell, with the commands
	parallel bool
	workdir  string

	mentioned bool     // the output has shown the call, as make does
	callers   []string // the shells or scripts that did not find narwhal
}

// maxWatchedLine is the length in bytes up to which a line is recognized if it arrives in parts.
const maxWatchedLine = 512

// maxCallers limits the scripts that are read for one step.
const maxCallers = 16

func (h *execHost) watchSplit(step *Step, env []string) *splitWatcher {
	return newSplitWatcher(h.shell(step), strings.Join(step.Command, "\n"), h.workdir(step), env)
}

func newSplitWatcher(shell []string, commands, workdir string, env []string) *splitWatcher {
	return &splitWatcher{
		commands: commands, shell: append(shell, commands), workdir: workdir,
		parallel: lookupEnv(env, pipeline.ParallelTotalVariable) != "",
	}
}

// guard returns the shell code to run before the step's commands.
func (w *splitWatcher) guard() string {
	callsSplit := splitCall.MatchString(w.commands) && !narwhalLookup.MatchString(w.commands)
	if callsSplit && !testlist.HandlesMissing(w.read, w.shell) {
		return testlist.Guard
	}
	return ""
}

// tee returns a function that scans the step's output and passes it on.
func (w *splitWatcher) tee(output func(p []byte)) func(p []byte) { return teeLines(output, w.scan) }

// teeLines returns a function that passes its input to output. It first calls scan, whose argument has whole lines,
// except that the last one may be incomplete. A later call repeats that line.
func teeLines(output, scan func(p []byte)) func(p []byte) {
	var tail []byte // the incomplete last line
	return func(p []byte) {
		if end := bytes.IndexByte(p, '\n'); end >= 0 {
			scan(append(tail, p[max(end-maxWatchedLine, 0):end+1]...))
			scan(p[end+1:])
			tail = tail[:0]
		}
		if rest := p[bytes.LastIndexByte(p, '\n')+1:]; len(tail)+len(rest) <= maxWatchedLine {
			tail = append(tail, rest...)
		}
		output(p)
	}
}

// watchedSink is a sink whose output passes through teeLines.
type watchedSink struct {
	sink
	write func(p []byte)
}

func (s watchedSink) Write(p []byte) { s.write(p) }

func (w *splitWatcher) scan(lines []byte) {
	w.mentioned = w.mentioned || bytes.Contains(lines, []byte("narwhal split"))
	if !bytes.Contains(lines, []byte(": narwhal: ")) {
		return
	}

	for line := range bytes.Lines(lines) {
		match := notFound.FindSubmatch(line)
		if match != nil && len(w.callers) < maxCallers && !slices.Contains(w.callers, string(match[1])) {
			w.callers = append(w.callers, string(match[1]))
		}
	}
}

// read returns the text of a script, or "" if it is not in the step's directory.
func (w *splitWatcher) read(name string) string {
	script, _ := readInWorkspace(w.workdir, strings.TrimPrefix(name, w.workdir+"/"), maxValueFile)
	return string(script)
}

// result returns the step's result. The shell's message does not name the subcommand, and a step may tolerate the
// absence of another one, so there must be a further sign of `narwhal split`.
func (w *splitWatcher) result(res exitResult) exitResult {
	if !passed(res) {
		return res
	}

	for _, caller := range w.callers {
		script := w.read(caller)
		shells := [][]string{w.shell}
		if script != "" {
			shells = [][]string{{"sh", caller}, w.shell}
		}

		isSplit := w.parallel || w.mentioned || splitCall.MatchString(w.commands) || splitCall.MatchString(script)
		if isSplit && !testlist.HandlesMissing(w.read, shells...) {
			return splitFailure(res, testlist.ErrMissing)
		}
	}
	return res
}
