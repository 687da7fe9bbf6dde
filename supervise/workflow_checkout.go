package supervise

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
)

// newCheckoutMover returns the runner of the checkout steps of a workflow's job.
func (r *run) newCheckoutMover() *nativecheckout.Mover {
	return &nativecheckout.Mover{Job: r.task.runtime(), Git: r.runGit, Mask: func(value string) { r.mask.Add(value) }}
}

// removeGitCredentials deletes the tokens that post steps have left, before the job's artifacts and caches are saved.
func (r *run) removeGitCredentials(checkouts *nativecheckout.Mover) {
	if err := checkouts.RemoveTokens(); err != nil {
		r.warnf("cannot remove the token of a checkout: %v", err)
	}
}

// Limits on the output of git that runGit reads, in bytes.
const (
	maxGitOutput = 16 << 20
	maxGitError  = 1 << 10
)

// runGit implements nativecheckout.Mover.Git. The error has the end of git's error output.
func (r *run) runGit(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	program := lookPath("git", env)
	if program == "" {
		return "", exec.ErrNotFound
	}

	var files [3]*os.File // stdin, stdout and stderr
	var fds []uintptr
	for i := range files {
		file, err := memoryFile("")
		if err != nil {
			return "", err
		}
		defer func() { _ = file.Close() }() // nothing is buffered
		files[i] = file
		fds = append(fds, file.Fd())
	}

	pid, wait, err := r.host.launcher.start(append([]string{program}, args...), &syscall.ProcAttr{
		Dir: dir, Env: mergeEnv(env, r.task.Marks), Files: fds, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return "", fmt.Errorf("start git: %w", err)
	}
	defer context.AfterFunc(ctx, func() { r.host.signal(pid, syscall.SIGKILL) })()

	if status := wait().status; !status.Exited() || status.ExitStatus() != 0 {
		size, _ := files[2].Seek(0, io.SeekEnd) // the failure matters more than an error here
		text, _ := io.ReadAll(io.NewSectionReader(files[2], max(0, size-maxGitError), maxGitError))
		return "", fmt.Errorf("git %s failed: %s", args[0], strings.TrimSpace(string(text)))
	}
	out, err := io.ReadAll(io.NewSectionReader(files[1], 0, maxGitOutput))
	return strings.TrimSpace(string(out)), err
}
