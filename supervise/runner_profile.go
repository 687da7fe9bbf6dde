package supervise

// This file makes the container of a workflow's job resemble GitHub's machine.

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/job/sudo"
	"github.com/codepr/narwhal/internal/workflow/runnerprofile"
)

// runnerProfile returns the job's profile, or nil.
func (t *Task) runnerProfile() *runnerprofile.Spec {
	if t.Workflow == nil {
		return nil
	}
	return t.Workflow.Profile
}

// withRunnerProfile adds the variables of the job's profile to env, if it has one.
func (t *Task) withRunnerProfile(env []string) []string {
	profile := t.runnerProfile()
	if profile == nil {
		return env
	}
	return mergeEnv(env, profile.Variables(func(name string) string { return lookupEnv(env, name) }))
}

// applyRunnerProfile applies the job's profile, if it has one. It must be called before becomeJobUser.
func (r *run) applyRunnerProfile() error {
	profile := r.task.runnerProfile()
	if profile == nil {
		return nil
	}

	var uid int
	if profile.AsRunner {
		var err error
		if uid, err = runnerprofile.AddUser(); err != nil {
			return fmt.Errorf("add the user %s: %w", runnerprofile.User, err)
		}
		r.task.User, r.task.Chown, r.task.KeepHome = runnerprofile.User, true, true
	}

	var scripts []string
	for _, step := range r.task.Workflow.Program.Steps {
		scripts = append(scripts, step.Run)
	}

	// Most jobs need few parts of the profile, so they continue after an error.
	if err := profile.Apply(lookupEnv(r.host.env, "HOME"), scripts); err != nil {
		r.warnf("%s lacks some settings of GitHub's runners: %v", r.task.where(), err)
	}

	if !profile.AsRunner {
		return nil
	}
	if err := r.sudo.start(r.host.launcher, uid); err != nil {
		return fmt.Errorf("start the sudo server: %w", err)
	}
	return nil
}

// sudoServer is the supervisor's handle of the process that runs sudo.Serve. The zero value has no process.
type sudoServer struct {
	mu      sync.Mutex
	control *os.File // the server's standard input
	exited  chan struct{}
}

// start starts the server for a user. The supervisor must still be root.
func (s *sudoServer) start(l launcher, uid int) error {
	self, err := ownCommand()
	if err != nil {
		return err
	}
	socket, err := sudo.Listen(uid)
	if err != nil {
		return err
	}
	defer func() { _ = socket.Close() }()
	input, control, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = input.Close() }()

	argv := slices.Concat(self, []string{"supervise", "--sudo-server", "--"}, self, []string{"supervise", "--sudo", "--"})
	_, wait, err := l.start(argv, &syscall.ProcAttr{
		Files: []uintptr{input.Fd(), os.Stderr.Fd(), os.Stderr.Fd(), socket.Fd()}, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return errors.Join(err, control.Close())
	}

	exited := make(chan struct{})
	var waiting sync.WaitGroup // not waited for: stop waits for exited, with a timeout
	waiting.Go(func() {
		wait()
		close(exited)
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	s.control, s.exited = control, exited
	return nil
}

// stop has the server kill the container's other processes and exit. The supervisor cannot kill those of root.
func (s *sudoServer) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.control == nil {
		return
	}

	_, _ = s.control.Write([]byte{0}) // it fails if a step has killed the server
	_ = s.control.Close()
	s.control = nil
	select {
	case <-s.exited:
	case <-time.After(drainTimeout):
	}
}

// killAll kills all processes in the job's container except the supervisor.
func (r *run) killAll() {
	r.sudo.stop()
	killOthers()
}
