package supervise

import (
	"errors"
	"sync"
	"syscall"
	"time"
)

// launcher starts processes and waits for them.
type launcher interface {
	// start runs the program at the path argv[0]. The caller must call wait exactly once.
	start(argv []string, attr *syscall.ProcAttr) (pid int, wait func() processExit, err error)
}

// processExit is the wait status and resource usage of an exited process.
type processExit struct {
	status syscall.WaitStatus
	usage  usage // includes the children that it waited for
}

// peakSlack is the tolerance, in bytes, between two kernel figures for the same memory.
const peakSlack = 1 << 20

// dropInheritedPeak clears the child's peak memory if it may have been inherited from this process. On exec, the
// kernel initializes a child's peak with its parent's peak, which the caller passes as floor.
func (e processExit) dropInheritedPeak(floor int64) processExit {
	if e.usage.peak <= floor+peakSlack {
		e.usage.peak = 0
	}
	return e
}

// directLauncher waits for each process by PID. It is used inside narwhal's own process, whose other children must
// not be reaped.
type directLauncher struct{}

func (directLauncher) start(argv []string, attr *syscall.ProcAttr) (int, func() processExit, error) {
	pid, err := syscall.ForkExec(argv[0], argv, attr)
	if err != nil {
		return 0, nil, err
	}
	floor := ownPeak()
	return pid, func() processExit {
		for {
			_, res, err := wait4(pid)
			if !errors.Is(err, syscall.EINTR) {
				return res.dropInheritedPeak(floor)
			}
		}
	}, nil
}

// reaper is a launcher that waits for any child. A container's first process must do that, because it inherits all
// orphans.
type reaper struct {
	mu       sync.Mutex // held from the fork until the PID is added to the waiting map
	waiting  map[int]chan processExit
	newChild chan struct{} // signaled when a child is started
}

func newReaper() *reaper {
	return &reaper{waiting: make(map[int]chan processExit), newChild: make(chan struct{}, 1)}
}

func (r *reaper) start(argv []string, attr *syscall.ProcAttr) (int, func() processExit, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pid, err := syscall.ForkExec(argv[0], argv, attr)
	if err != nil {
		return 0, nil, err
	}
	ended := make(chan processExit, 1)
	r.waiting[pid] = ended
	select {
	case r.newChild <- struct{}{}:
	default:
	}
	floor := ownPeak()
	return pid, func() processExit { return (<-ended).dropInheritedPeak(floor) }, nil
}

// run reaps children until this process exits.
func (r *reaper) run() {
	for {
		pid, res, err := wait4(-1)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil { // there are no children, so no orphans can appear
			<-r.newChild
			continue
		}
		r.mu.Lock()
		ended := r.waiting[pid]
		delete(r.waiting, pid)
		r.mu.Unlock()
		if ended != nil {
			ended <- res
		}
	}
}

// wait4 waits for the process with the PID target, or for any child if target is -1.
func wait4(target int) (pid int, res processExit, err error) {
	var ru syscall.Rusage
	pid, err = syscall.Wait4(target, &res.status, 0, &ru)
	res.usage = usage{
		cpu:  time.Duration(ru.Utime.Nano() + ru.Stime.Nano()),
		peak: ru.Maxrss << 10, // Maxrss is in KiB
	}
	return pid, res, err
}
