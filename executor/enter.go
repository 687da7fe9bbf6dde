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

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/fsm"
)

// shellFlag has narwhal's program serve a supervise.Call.
const shellFlag = "--shell"

// Enter opens a way in among the job's steps, for supervise.Visit: into its container, as
// its user and within its limits, by narwhal's own program that is mounted there. The
// engine's own terminals outlive who sat at them; these don't. What is closed or cut has
// ended, at the latest with the container.
func (r *dockerRun) Enter(ctx context.Context) (io.ReadWriteCloser, error) {
	return r.d.enter(ctx, r.id, r.t.Ref)
}

func (d *Docker) enter(ctx context.Context, id string, ref fsm.AttemptRef) (io.ReadWriteCloser, error) {
	found, err := d.api.ContainerInspect(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	created, err := d.api.ContainerExecCreate(ctx, id, container.ExecOptions{
		User:        found.Config.Labels[labelUser],
		AttachStdin: true, AttachStdout: true, AttachStderr: true,
		Cmd: []string{containerBinary, "supervise", shellFlag, containerJobDir},
	})
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	conn, err := d.api.ContainerExecAttach(ctx, created.ID, container.ExecAttachOptions{})
	if err != nil {
		return nil, fmt.Errorf("enter container of attempt %s: %w", ref, err)
	}
	return &execConn{HijackedResponse: conn, log: d.log.With("attempt", ref.String())}, nil
}

// execConn takes apart what the engine sends of standard output and error: frames of
// eight bytes, the first of which says what it is and the last four how long.
type execConn struct {
	types.HijackedResponse
	log       *slog.Logger
	isStderr  bool
	remaining int // of the frame
}

// Read gives standard output. What narwhal's program has to say on the other is for the
// node's log.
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
		c.log.Debug("a shell in a job says", "text", string(p[:n]))
	}
}

// Write implements io.Writer.
func (c *execConn) Write(p []byte) (int, error) { return c.Conn.Write(p) }

// Close ends what runs there.
func (c *execConn) Close() error { return c.Conn.Close() }

// Enter is as that of containers, but that there is no isolation: it is narwhal's own
// user, in the workspace, with the environment of the steps and in the job's group. By
// either it is found when the job ends.
func (r *processRun) Enter(ctx context.Context) (io.ReadWriteCloser, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("enter attempt %s: %w", r.t.Ref, err)
	}
	procCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	cmd := exec.CommandContext(procCtx, program, "supervise", shellFlag, "")
	cmd.Dir, cmd.Env = r.t.Workspace, supervisorTask(r.t, r.t.Workspace, r.p.cfg.Env, 0, 0).Env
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

// confine puts a process into the job's group, before it has anything to run. A job
// without limits has none.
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

// processConn is the way to a process by its standard input and output.
type processConn struct {
	io.Reader
	io.WriteCloser
	cmd  *exec.Cmd
	kill context.CancelFunc
	once sync.Once
}

// leaveFor is how long a process has to end what it runs, once it is left.
const execCloseTimeout = 5 * time.Second

// Close returns when it has ended.
func (c *processConn) Close() error {
	err := c.WriteCloser.Close()
	c.once.Do(func() {
		defer time.AfterFunc(execCloseTimeout, c.kill).Stop()
		_ = c.cmd.Wait() // what it ran has told how that ended
		c.kill()
	})
	return err
}
