package supervise

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"
)

// command runs argv in a session of its own until it has ended and all that it
// printed has been taken. It is told to end when ctx does.
func (h *execHost) command(ctx context.Context, step int, argv, env []string, out *output) exitResult {
	tracked := h.trackOOM()
	pid, wait, err := h.launcher.start(argv, &syscall.ProcAttr{
		Dir: h.task.Dir, Env: env, Files: out.files(), Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return h.attributeOOM(tracked, internalError("%s could not be started: %v", argv[0], err))
	}
	lowerPriority(pid, h.task.Nice, h.task.OOMScore)
	h.started(step, pid)
	var (
		res         processExit
		interrupted bool // to end, whatever it made of that
		watch       sync.WaitGroup
		done        = make(chan struct{}) // it has exited, and what is being stopped with it too
	)
	watch.Go(func() {
		exited := make(chan struct{})
		var guard sync.WaitGroup
		guard.Go(func() { interrupted = h.stopOnCancel(ctx, pid, exited) })
		res = wait()
		close(exited)
		guard.Wait()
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

// memory is what the job has used at most, in bytes, and how many of its processes
// were killed for want of it: nothing where it has no limit of its own.
func (h *execHost) memory() (peak int64, kills int) {
	switch {
	case h.task.Memory != nil:
		return h.task.Memory()
	case h.task.MemoryLimit == "":
		return 0, 0
	default:
		return peakMemory(), oomKills()
	}
}

// guard stops the process group when ctx ends before it has, and reports whether
// it did.
func (h *execHost) stopOnCancel(ctx context.Context, pid int, exited <-chan struct{}) (interrupted bool) {
	select {
	case <-exited:
		return false
	case <-ctx.Done():
	}
	select {
	case <-exited: // both at once
		return false
	default:
	}
	h.signal(pid, syscall.SIGTERM)
	if !h.waitGrace(ctx, pid, exited) {
		h.signal(pid, syscall.SIGKILL)
	}
	return true
}

// signal tells a process group to end. Who may not says so: the step then runs on.
func (h *execHost) signal(group int, sig syscall.Signal) {
	if err := syscall.Kill(-group, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
		h.logf("a step can't be stopped: signal %d to its processes: %v", sig, err)
	}
}

// endsIn waits for the grace that the stop gives, or the task, and reports
// whether the group has ended by itself.
func (h *execHost) waitGrace(ctx context.Context, pid int, exited <-chan struct{}) bool {
	stop := h.task.stopCause(ctx)
	grace := time.NewTimer(stop.Grace)
	defer grace.Stop()
	select {
	case <-exited:
	case <-grace.C:
		return false
	case <-stop.Now:
		return false
	case <-h.now:
		return false
	}
	// The shell may be gone while what it ran is still tidying up. Nothing tells
	// of the end of a process that is not a child, so this has to look.
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for groupRunning(pid) {
		select {
		case <-poll.C:
		case <-grace.C:
			return false
		case <-stop.Now:
			return false
		case <-h.now:
			return false
		}
	}
	return true
}

// Stop is the cause of a context that ends with a grace of its own.
type Stop struct {
	Grace time.Duration
	Now   <-chan struct{} // ends the grace early when it is closed; may be nil
	// Fenced says that the node's right to run the job has run out.
	Fenced bool
}

func (h *Stop) Error() string { return "stopped with a grace of " + h.Grace.String() }

// stop is how what ctx ended is to be stopped.
func (t *Task) stopCause(ctx context.Context) *Stop {
	stop := &Stop{Grace: t.grace()}
	_ = errors.As(context.Cause(ctx), &stop)
	return stop
}

// alive reports whether the process group has members, be they another user's.
func groupExists(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }

// busy reports whether the process group has members that are more than zombies,
// which some machines' first process leaves lying for seconds.
func groupRunning(group int) bool {
	if !groupExists(group) {
		return false
	}
	procs, err := Processes()
	return err != nil || slices.ContainsFunc(procs, func(p Proc) bool { return p.Group == group })
}

// killSessions kills what the commands left behind in their sessions.
func (h *execHost) killSessions() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, leader := range h.sessions {
		// Its leader has been waited for: one that is there has got its number since.
		if _, reused := readProc(leader); !reused {
			_ = syscall.Kill(-leader, syscall.SIGKILL)
		}
	}
	h.sessions = nil
}
