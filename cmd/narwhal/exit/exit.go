// Package exit defines narwhal's exit statuses and the error type that carries one.
package exit

import "fmt"

// Exit statuses. A supervisor such as systemd must not restart a node that exits with NoRestart.
const (
	Failed      = 1
	Usage       = 2
	NoRestart   = 78  // EX_CONFIG: for example, the node belongs to another cluster
	Interrupted = 130 // 128 + SIGINT, as in shells
)

// Error sets the exit status of the process. If Err is nil, the command has already printed its message.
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

// Unwrap returns the underlying error.
func (e Error) Unwrap() error { return e.Err }

// Misuse returns a usage error, for an invalid flag, variable or argument.
func Misuse(format string, args ...any) error {
	return Error{Code: Usage, Err: fmt.Errorf(format, args...)}
}
