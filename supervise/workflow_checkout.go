package supervise

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
)

// newCheckoutMover returns the runner of the checkout steps of a workflow's job.
func (r *run) newCheckoutMover() *nativecheckout.Mover {
	return &nativecheckout.Mover{Job: r.task.runtime(), Git: r.runGit, Mask: func(value string) { r.mask.Add(value) }}
}

// runGit implements nativecheckout.Mover.Git. The error has git's output.
func (r *run) runGit(ctx context.Context, dir string, env []string, args ...string) error {
	program := lookPath("git", env)
	if program == "" {
		return exec.ErrNotFound
	}
	out, err := memoryFile("")
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // nothing is buffered
	pid, wait, err := r.host.launcher.start(append([]string{program}, args...), &syscall.ProcAttr{
		Dir: dir, Env: mergeEnv(env, r.task.Marks), Files: []uintptr{out.Fd(), out.Fd(), out.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return fmt.Errorf("start git: %w", err)
	}
	defer context.AfterFunc(ctx, func() { r.host.signal(pid, syscall.SIGKILL) })()
	if status := wait().status; status.Exited() && status.ExitStatus() == 0 {
		return nil
	}
	text, _ := io.ReadAll(io.NewSectionReader(out, 0, 1<<10)) // the failure matters more
	return fmt.Errorf("git %s failed: %s", args[0], strings.TrimSpace(string(text)))
}
