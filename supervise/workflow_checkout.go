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
	return &nativecheckout.Mover{
		Job: r.task.runtime(), Git: r.runGit, Mask: func(value string) { r.mask.Add(value) }, Mounted: r.task.Views.HasCheckout(),
		Restored: r.task.Workflow == nil,
	}
}

// removeGitCredentials deletes the tokens that post steps have left, before the job's artifacts and caches are saved.
func (r *run) removeGitCredentials(checkouts *nativecheckout.Mover) {
	if err := checkouts.RemoveTokens(); err != nil {
		r.warnf("cannot remove the token of a checkout: %v", err)
	}
}

// Limits on the output that runProgram reads, in bytes.
const (
	maxProgramOutput = 16 << 20
	maxProgramError  = 1 << 10
)

// runGit implements nativecheckout.Mover.Git.
func (r *run) runGit(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	program := lookPath("git", env)
	if program == "" {
		return "", exec.ErrNotFound
	}
	return r.runProgram(ctx, "git "+args[0], dir, append([]string{program}, args...), env)
}

// runProgram returns the output of a program. The error has its name, and the end of its error output.
func (r *run) runProgram(ctx context.Context, name, dir string, argv, env []string) (string, error) {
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

	pid, wait, err := r.host.launcher.start(argv, &syscall.ProcAttr{
		Dir: dir, Env: mergeEnv(env, r.task.Marks), Files: fds, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return "", fmt.Errorf("start %s: %w", name, err)
	}
	defer context.AfterFunc(ctx, func() { r.host.signal(pid, syscall.SIGKILL) })()

	if status := wait().status; !status.Exited() || status.ExitStatus() != 0 {
		size, _ := files[2].Seek(0, io.SeekEnd) // the failure matters more than an error here
		text, _ := io.ReadAll(io.NewSectionReader(files[2], max(0, size-maxProgramError), maxProgramError))
		return "", fmt.Errorf("%s failed: %s", name, strings.TrimSpace(string(text)))
	}
	out, err := io.ReadAll(io.NewSectionReader(files[1], 0, maxProgramOutput))
	return strings.TrimSpace(string(out)), err
}
