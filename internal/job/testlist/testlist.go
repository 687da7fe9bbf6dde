// Package testlist lets `narwhal split` report to the supervisor of its step, because a shell ignores the exit status
// of a command in a pipe or in a command substitution.
//
// Invariant: Read returns an error unless every call that has started has also divided its list, or has failed in a
// script that handles the failure. If that is in doubt, the failure counts as not handled.
//
// Start reading at Read, and then at handles.
package testlist

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Variable names the step's report, a file with one line for each event. It is not set outside a job.
const Variable = "NARWHAL_SPLIT"

// The first words of the lines.
const (
	started = "started"
	divided = "divided" // followed by the digest of the list
	failed  = "failed"  // followed by the message
	handled = "handled"
)

// Report is the path in Variable.
type Report string

// Started reports that a call has started.
func (r Report) Started() error { return r.add(started) }

// Divided reports that a call has divided a list.
func (r Report) Divided(names []string) error { return r.add(divided + " " + Digest(names)) }

// Failed reports that a call has failed.
func (r Report) Failed(cause error) error {
	return r.add(fmt.Sprintf("%s %.300s", failed, strings.Join(strings.Fields(cause.Error()), " ")))
}

// Handled reports that a call has failed, and that its caller handles that.
func (r Report) Handled() error { return r.add(handled) }

// add appends a line. It does nothing if there is no report, as in a container that the step has started.
func (r Report) add(line string) error {
	file, err := os.OpenFile(string(r), os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		_, err = file.WriteString(line + "\n")
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("report to $%s: %w", Variable, err)
	}
	return nil
}

// Digest identifies a set of names. It is empty for an empty set.
func Digest(names []string) string {
	if len(names) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "\n")))
	return fmt.Sprintf("%x", sum[:8])
}

// ErrNoTests is returned if the list of a call is empty.
var ErrNoTests = errors.New("no tests to split; pass their names as arguments, or on standard input")

// ErrMissing is returned if the shell of a step did not find the command.
var ErrMissing = errors.New(`the command narwhal was not found; it is on the PATH only in a job with "parallel", ` +
	`and only if the step's commands keep $PATH, as in PATH="/opt/bin:$PATH"`)

// missing is the line that Guard writes.
const missing = "missing"

// Guard is shell code that reports a call of `narwhal split` if the command is not on the PATH. It has no line end.
const Guard = `narwhal() { [ "${1-}" != split ] || (unset -f narwhal; command -v narwhal) >/dev/null || ` +
	`echo ` + missing + ` >>"$` + Variable + `"; command narwhal "$@"; }; `

// Read returns the digests of the lists in a report, or the first failure.
func Read(report string) (digests []string, err error) {
	calls := 0
	for line := range strings.Lines(report) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case started:
			calls++
		case divided:
			digests = append(digests, rest)
		case handled:
			calls--
		case failed:
			return nil, errors.New(rest)
		case missing:
			return nil, ErrMissing
		}
	}
	if len(digests) < calls {
		return nil, errors.New("it was stopped before it had divided the tests")
	}
	return digests, nil
}
