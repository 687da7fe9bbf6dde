package supervise

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/cgroupmem"
)

// command runs argv in a new session. It returns when the process has exited and its output has been read. If ctx
// ends first, the process group is stopped.
func (h *execHost) command(ctx context.Context, step int, argv, env []string, out *output) exitResult {
	return h.commandIn(ctx, h.task.Dir, step, argv, env, out)
}

// commandIn is like command, but starts the process in dir instead of the workspace.
func (h *execHost) commandIn(ctx context.Context, dir string, step int, argv, env []string, out *output) exitResult {
	tracked := h.trackOOM()
	pid, wait, err := h.launcher.start(argv, &syscall.ProcAttr{
		Dir: dir, Env: withTokenServerAccess(env), Files: out.files(), Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return h.attributeOOM(tracked, internalError("%s could not be started: %v", argv[0], err))
	}
	if h.task.runtime() != nil && out.script == nil {
		h.task.joinCgroups(pid)
	}
	h.task.lowerPriority(pid)
	h.onStart(step, pid)
	var (
		res         processExit
		interrupted bool // the process was signaled to stop, whatever its exit status
		watch       sync.WaitGroup
		done        = make(chan struct{}) // closed when the process has exited and any stop has finished
	)
	watch.Go(func() {
		exited := make(chan struct{})
		var stopping sync.WaitGroup
		stopping.Go(func() { interrupted = h.stopOnCancel(ctx, pid, exited) })
		res = wait()
		close(exited)
		stopping.Wait()
		close(done)
		out.interrupt()
	})
	out.copy(done)
	watch.Wait()
	out.readBuffered()
	if groupExists(pid) {
		h.mu.Lock()
		h.sessions = append(h.sessions, pid)
		h.mu.Unlock()
	}
	result := commandResult(ctx, res.status, interrupted)
	result.usage = res.usage
	return h.attributeOOM(tracked, result)
}

// memory returns the job's peak memory use in bytes and its number of OOM kills. Both are 0 if the job has no memory
// limit.
func (h *execHost) memory() (peak int64, kills int) {
	switch {
	case h.task.Memory != nil:
		return h.task.Memory()
	case h.task.MemoryLimit == "":
		return 0, 0
	default:
		counters := cgroupmem.Container()
		return counters.Peak, counters.Kills
	}
}

// stopOnCancel stops the process group if ctx ends before the process exits. It reports whether it sent a signal.
func (h *execHost) stopOnCancel(ctx context.Context, pid int, exited <-chan struct{}) (interrupted bool) {
	select {
	case <-exited:
		return false
	case <-ctx.Done():
	}
	select {
	case <-exited: // both happened at once
		return false
	default:
	}
	stop := h.interruptFirst(ctx, pid, exited)
	h.signal(pid, syscall.SIGTERM)
	if !h.waitGrace(stop, pid, exited) {
		h.signal(pid, syscall.SIGKILL)
	}
	return true
}

// signal sends sig to a process group. If that is not permitted, it logs the error and the step keeps running.
func (h *execHost) signal(group int, sig syscall.Signal) {
	if err := syscall.Kill(-group, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		h.logf("cannot stop the step: send signal %d to its processes: %v", sig, err)
	}
}

// waitGrace waits for the process group to exit, for at most the grace period. It reports whether the group exited
// in time.
func (h *execHost) waitGrace(stop *Stop, pid int, exited <-chan struct{}) bool {
	grace := time.NewTimer(stop.Grace)
	defer grace.Stop()
	select {
	case <-exited:
	case <-grace.C:
		return false
	case <-stop.Now:
		return false
	case <-h.killNow:
		return false
	}
	// The shell may have exited while its children are still cleaning up. They are not children of this process, so
	// their exit can only be detected by polling.
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for groupRunning(pid) {
		select {
		case <-poll.C:
		case <-grace.C:
			return false
		case <-stop.Now:
			return false
		case <-h.killNow:
			return false
		}
	}
	return true
}

// Stop is a context cancellation cause that specifies a grace period.
type Stop struct {
	Grace time.Duration
	Now   <-chan struct{} // if not nil, closing it ends the grace period early
	// Fenced is set if the job is stopped because the node's lease expired.
	Fenced bool

	cleanup bool // cleanup steps may run
}

func (s *Stop) Error() string { return "stopped with a grace period of " + s.Grace.String() }

// stopCause returns the Stop that canceled ctx, or one with the task's grace period if ctx ended for another reason.
func (t *Task) stopCause(ctx context.Context) *Stop {
	stop := &Stop{Grace: t.grace()}
	_ = errors.As(context.Cause(ctx), &stop)
	return stop
}

// groupExists reports whether the process group has any member, including processes of other users.
func groupExists(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }

// groupRunning reports whether the process group has a member that is not a zombie. On some hosts, init takes
// seconds to reap zombies.
func groupRunning(group int) bool {
	if !groupExists(group) {
		return false
	}
	procs, err := Processes()
	return err != nil || slices.ContainsFunc(procs, func(p Proc) bool { return p.Group == group })
}

// killSessions kills the background processes that finished commands left in their sessions.
func (h *execHost) killSessions() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, leader := range h.sessions {
		// The session leader has been reaped. If its PID exists, it has been reused by an unrelated process.
		if _, reused := readProc(leader); !reused {
			_ = syscall.Kill(-leader, syscall.SIGKILL)
		}
	}
	h.sessions = nil
}
