package supervise

import (
	"context"
	"io"

	"github.com/codepr/narwhal/internal/remoteexec"
)

// ExecRequest is a command that a user runs in a job's environment.
type ExecRequest = remoteexec.Request

// Size is the size of a terminal, in characters.
type Size = remoteexec.Size

// Terminal is the client's input and output for an ExecRequest.
type Terminal = remoteexec.Terminal

// ErrConnectionLost is returned by Exec if the connection ends before the command does.
var ErrConnectionLost = remoteexec.ErrConnectionLost

// Exec runs req in the job at the other end of conn, and returns the command's exit status. A goroutine may still be
// reading term.In when it returns. Data from the job is untrusted: Exec only copies it to term.
func Exec(ctx context.Context, conn io.ReadWriteCloser, req ExecRequest, term Terminal) (status int, err error) {
	return remoteexec.Run(ctx, conn, req, term)
}
