package executor

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
)

// shellFlag makes the narwhal binary serve a supervise.ExecRequest.
const shellFlag = "--shell"

// Enter opens a connection into the job's container for supervise.Exec. The command runs as the job's user and
// within its limits. It is served by the mounted narwhal binary, because the engine's own exec terminals keep
// running after their client disconnects. The session ends when the connection is closed or lost, or at the latest
// with the container.
func (r *dockerRun) Enter(ctx context.Context) (io.ReadWriteCloser, error) {
	return r.d.enter(ctx, r.id, r.t.Ref)
}

func (d *Docker) enter(ctx context.Context, id string, ref fsm.AttemptRef) (io.ReadWriteCloser, error) {
	found, err := d.api.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	dynamic := found.Container.Path == containerLoader // an adopted container may have another binary than this node
	created, err := d.api.ExecCreate(ctx, id, client.ExecCreateOptions{
		User:        found.Container.Config.Labels[label.User],
		AttachStdin: true, AttachStdout: true, AttachStderr: true,
		Cmd: superviseCommand(dynamic, shellFlag, containerJobDir),
	})
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	conn, err := d.api.ExecAttach(ctx, created.ID, client.ExecAttachOptions{})
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	return &execConn{HijackedResponse: conn.HijackedResponse, log: d.log.With("attempt", ref.String())}, nil
}

// execConn demultiplexes the engine's stdout and stderr stream. Each frame has an eight-byte header: the first byte
// is the stream, and the last four are the length.
type execConn struct {
	client.HijackedResponse
	log       *slog.Logger
	isStderr  bool
	remaining int // unread bytes in the current frame
}

// Read returns the standard output. Standard error, which comes from the narwhal binary, goes to the node's log.
func (c *execConn) Read(p []byte) (int, error) {
	for {
		for c.remaining == 0 {
			var head [8]byte
			if _, err := io.ReadFull(c.Reader, head[:]); err != nil {
				return 0, err
			}
			c.isStderr, c.remaining = head[0] == 2, int(binary.BigEndian.Uint32(head[4:]))
		}
		n, err := c.Reader.Read(p[:min(len(p), c.remaining)])
		c.remaining -= n
		if !c.isStderr || err != nil {
			return n, err
		}
		c.log.Debug("stderr of a job's exec server", "text", string(p[:n]))
	}
}

// Write implements io.Writer.
func (c *execConn) Write(p []byte) (int, error) { return c.Conn.Write(p) }

// Close closes the connection, which ends the session.
func (c *execConn) Close() error { return c.Conn.Close() }

// Enter is like dockerRun.Enter, but without isolation. The command runs as narwhal's user in the workspace, with
// the steps' environment and in the job's cgroup. When the job ends, the environment or the cgroup identifies the
// process so that it can be killed.
func (r *processRun) Enter(ctx context.Context) (io.ReadWriteCloser, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("enter attempt %s: %w", r.t.Ref, err)
	}
	procCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	cmd := exec.CommandContext(procCtx, program, "supervise", shellFlag, "")
	cmd.Dir, cmd.Env = r.t.stepsDir(r.t.Workspace), supervisorTask(r.t, r.t.Workspace, r.p.baseEnv(r.t), 0, 0).Env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	c := &processConn{cmd: cmd, kill: kill}
	if c.WriteCloser, err = cmd.StdinPipe(); err == nil {
		c.Reader, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		kill()
		return nil, fmt.Errorf("enter attempt %s: %w", r.t.Ref, err)
	}
	if err := r.joinCgroup(cmd.Process.Pid); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("enter attempt %s: %w", r.t.Ref, err)
	}
	return c, nil
}

// joinCgroup moves a process into the job's cgroup, before the process has received a command. A job without limits
// has no cgroup.
func (r *processRun) joinCgroup(pid int) error {
	if !r.p.Limits() {
		return nil
	}
	for _, dir := range r.p.cgroups.dirs(filepath.Join(groupName(r.p.cfg.Node), refName(r.t.Ref))) {
		err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0o644)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// processConn is a connection to a process's standard input and output.
type processConn struct {
	io.Reader
	io.WriteCloser
	cmd  *exec.Cmd
	kill context.CancelFunc
	once sync.Once
}

// execCloseTimeout is how long the process has to end its session after Close.
const execCloseTimeout = 5 * time.Second

// Close closes the process's input and waits for it to exit.
func (c *processConn) Close() error {
	err := c.WriteCloser.Close()
	c.once.Do(func() {
		defer time.AfterFunc(execCloseTimeout, c.kill).Stop()
		_ = c.cmd.Wait() // the command's status was already sent in a frame
		c.kill()
	})
	return err
}

var (
	_ Enterer = (*dockerRun)(nil)
	_ Enterer = (*processRun)(nil)
)
