// Package script builds the shell script for a step's commands, and describes commands in messages.
//
// Invariant: one shell runs all commands of a step, and it exits after the first command with a non-zero status,
// unless the commands have run "set +e". The script starts no process of its own.
//
// Start reading at New.
package script

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// maxArgument is the size limit of one shell argument in bytes. Linux accepts just under 128 KiB.
const maxArgument = 127 << 10

// Script is a step's commands, prepared for one shell.
type Script struct {
	// Commands has one element per entry, except that entries which form one shell construct are joined.
	Commands []string

	text   string
	marker string // prefix of the markers that the script prints; empty if there is only one command
}

// New builds the script for a step's entries. A single command is passed to the shell unchanged.
//
// Between two commands, the script checks the exit status and prints a marker. The check is needed because "sh -e"
// ignores the status of "a && b" and "! a". The marker travels in the step's output, so it arrives in order with that
// output, and the shell does not wait for the supervisor. A Scanner removes it again.
func New(entries []string) *Script {
	commands := split(entries)
	s := &Script{}
	for _, c := range commands {
		s.Commands = append(s.Commands, c.text)
	}
	if len(commands) == 1 {
		s.text = commands[0].text
		return s
	}
	nonce := rand.Text()[:8] // the step may run another narwhal
	s.marker = "\x1e" + nonce
	var b strings.Builder
	fd := markerDescriptor(entries)
	if fd != stderr {
		fmt.Fprintf(&b, "exec %d>&2; ", fd)
	}
	fmt.Fprintf(&b, functions, nonce, indexDigits)
	for i, c := range commands {
		if i > 0 {
			fmt.Fprintf(&b, "\n"+between, i, markerRedirect(fd))
		}
		b.WriteString(c.separator() + c.source())
	}
	s.text = b.String()
	return s
}

// functions defines the shell functions that run between two commands. _narwhal_check saves the status and returns it,
// except if the shell started with -e and the commands have turned that off. _narwhal_restore sets $? again.
const functions = `_narwhal_options=$-; ` +
	`_narwhal_check() { _narwhal_status=$1; ` +
	`case $- in *e*) ;; *) case $_narwhal_options in *e*) return 0;; esac;; esac; return "$1"; }; ` +
	`_narwhal_mark() { command printf '\036%s%%0%dd' "$1"; }; ` +
	`_narwhal_restore() { set -- "$_narwhal_status"; unset _narwhal_status; return "$1"; }`

// between runs between two commands. The marker has its own statement, so a failed redirection cannot change the
// status. Each last argument preserves $_. Redirecting stderr hides the calls from "set -x". The final "&&" keeps a
// restored status from running an ERR trap again.
const between = `{ _narwhal_check $? "${_-}"; } 2>/dev/null || exit $?; ` +
	`{ _narwhal_mark %d "${_-}"; } %s || { : "${_-}"; } 2>/dev/null; ` +
	`{ _narwhal_restore "${_-}"; } 2>/dev/null && { : "${_-}"; } 2>/dev/null`

// markerRedirect returns the redirections that send stdout to fd and discard stderr.
func markerRedirect(fd int) string {
	if fd == stderr {
		return ">&2 2>/dev/null"
	}
	return fmt.Sprintf("2>/dev/null >&%d", fd) // this order also discards the error if fd is closed
}

// Args returns the arguments that follow "-c" on the command line of the given shell.
func (s *Script) Args(shell string) []string {
	if len(s.text) <= maxArgument {
		return []string{s.text}
	}
	// The checks have made the script too long for one argument. Pass it in parts and let the shell join them.
	args := []string{`eval "set --; `, shell}
	for part := range slices.Chunk([]byte(s.text), maxArgument) {
		args = append(args, string(part))
		args[0] += fmt.Sprintf("${%d}", len(args)-2)
	}
	args[0] += `"`
	return args
}

const stderr = 2

// mayRedirect matches a command that can redirect the shell's own output: exec with a redirection, eval, source, or
// "." at the start of a command.
var mayRedirect = lazyregexp.New(`\bexec\s+[0-9&]*[<>]|` +
	`(?m:^|[;&|(){!]|\b(?:if|then|elif|else|while|until|do|command|builtin)\s)\s*\\?(?:eval|source|\.)\s`)

// markerDescriptor returns the file descriptor that markers are written to. If the commands may redirect the shell's
// own output, it is an unused descriptor that holds a copy of the original stderr. Other steps get no copy, because
// every child process would inherit it.
func markerDescriptor(entries []string) int {
	text := strings.Join(entries, "\n")
	if !mayRedirect.MatchString(text) {
		return stderr
	}
	for fd := 8; fd > stderr; fd-- { // POSIX shells support 0 to 9, and scripts often use 9 for locks
		if !strings.Contains(text, fmt.Sprint(fd, ">")) && !strings.Contains(text, fmt.Sprint(fd, "<")) {
			return fd
		}
	}
	return stderr
}
