package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/remoteexec"
)

func shellCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "shell JOB [-- COMMAND…]",
		Short: "Open a shell in a running or failed job",
		Long: `Open a shell in a running job, or run one command there. It runs in the job's
container and workspace, with the job's user, limits and environment, but
without its secrets. You can connect through any node. The exit status is that
of the shell or command.

The session ends when the job ends, when the token is no longer valid, or after
30 minutes without input. It requires the developer or admin role, and is
recorded in the build's timeline and the audit log.

You can also open a shell in a failed job while its node keeps the container;
see "narwhal node --keep-failed".`,
		Example: `narwhal shell 42.1

# Run one command
narwhal shell 42.1 -- ps aux

# Copy a directory out of the job
narwhal shell 42.1 -- tar c build > build.tar`,
		Args: cobra.MinimumNArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := fsm.ParseJobID(args[0])
		if err != nil {
			return exit.Misuse("%w; `narwhal jobs --status running` lists the running jobs", err)
		}
		conn, err := r.client.OpenShell(ctx, id)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		status, err := r.runShell(ctx, conn, remoteexec.Request{Command: args[1:]}, cmd.InOrStdin())
		if errors.Is(err, remoteexec.ErrConnectionLost) && ctx.Err() == nil {
			return fmt.Errorf("the shell was closed because the job ended, the session was idle for too long, "+
				"or a node failed; check the job with `narwhal why %s`", id)
		}
		if err != nil || status != 0 {
			return exit.Error{Code: max(status, exit.Failed), Err: err}
		}
		return nil
	})
}

// runShell runs the remote command with this process's standard streams. If input and output are terminals, the
// command gets a terminal too, and the local terminal is restored afterwards.
func (r *remote) runShell(
	ctx context.Context, conn io.ReadWriteCloser, req remoteexec.Request, in io.Reader,
) (int, error) {
	streams := remoteexec.Terminal{In: in, Out: r.out.Writer, Err: r.err.Writer}
	file, ok := in.(*os.File)
	if !ok || r.out.Width == 0 || !term.IsTerminal(int(file.Fd())) {
		return remoteexec.Run(ctx, conn, req, streams)
	}
	fd := int(file.Fd())
	saved, err := term.MakeRaw(fd)
	if err != nil {
		return 0, fmt.Errorf("prepare terminal: %w", err)
	}
	defer func() { _ = term.Restore(fd, saved) }()
	if req.Terminal = os.Getenv("TERM"); req.Terminal == "" {
		req.Terminal = "dumb"
	}
	screen := int(os.Stdout.Fd()) // on Windows, only the output has a size
	req.Size = terminalSize(screen)
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	sizes := make(chan remoteexec.Size)
	streams.Sizes = sizes
	watching.Go(func() { watchSize(ctx, screen, req.Size, sizes) })
	return remoteexec.Run(ctx, conn, req, streams)
}

func terminalSize(fd int) remoteexec.Size {
	columns, rows, err := term.GetSize(fd)
	if err != nil {
		return remoteexec.Size{Rows: 24, Columns: 80}
	}
	return remoteexec.Size{Rows: uint16(rows), Columns: uint16(columns)}
}

// resizePollInterval is how often watchSize reads the terminal's size. It polls because Windows has no SIGWINCH.
const resizePollInterval = 100 * time.Millisecond

// watchSize sends the terminal's size whenever it differs from the last one.
func watchSize(ctx context.Context, fd int, last remoteexec.Size, sizes chan<- remoteexec.Size) {
	for backoff.Sleep(ctx, resizePollInterval) {
		size := terminalSize(fd)
		if size == last {
			continue
		}
		select {
		case sizes <- size:
			last = size
		case <-ctx.Done():
		}
	}
}
