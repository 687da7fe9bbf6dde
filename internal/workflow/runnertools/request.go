package runnertools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
)

// Socket is the name of the supervisor's socket for the shims. A request is a line with the name of a command, or
// with COMMAND:MODULE if the command exists but lacks a module. The response is the command's absolute path, or else an
// error's text.
const Socket = "tools.sock"

// MaxMessage limits a request and a response, in bytes.
const MaxMessage = 4 << 10

// Request runs in a shim. It has the supervisor whose Socket is in dir install a command, and prints its path.
func Request(ctx context.Context, dir, command string, out io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, Socket))
	if err != nil {
		return fmt.Errorf("cannot install %s: %w", command, err)
	}
	defer func() { _ = conn.Close() }() // the response is complete
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	_, err = fmt.Fprintln(conn, command)
	response, readErr := io.ReadAll(io.LimitReader(conn, MaxMessage))
	switch err = errors.Join(err, readErr); {
	case err != nil:
		return fmt.Errorf("cannot install %s: %w", command, err)
	case len(response) == 0:
		return fmt.Errorf("cannot install %s: the job has ended", command)
	case response[0] != '/':
		return errors.New(string(response))
	}

	_, err = out.Write(response)
	return err
}
