// Package exit has the statuses that narwhal ends with, and the error that carries one.
package exit

import "fmt"

// Exit statuses: 0 passed, 1 failed, 2 usage, and those that a supervisor such
// as systemd must not answer with a restart.
const (
	Failed      = 1
	Usage       = 2
	NoRestart   = 78  // EX_CONFIG: another cluster's node
	Interrupted = 130 // as the shells say it: 128 and SIGINT
)

// Error says which status the process ends with. With a nil Err all has been said
// already.
type Error struct {
	Code int
	Err  error
}

// Error implements error.
func (e Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit status %d", e.Code)
	}
	return e.Err.Error()
}

// Unwrap is for errors.Is and errors.As.
func (e Error) Unwrap() error { return e.Err }

// Misuse is the error of a command that was given something wrong.
func Misuse(format string, args ...any) error {
	return Error{Code: Usage, Err: fmt.Errorf(format, args...)}
}
