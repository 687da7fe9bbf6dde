package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
)

// A broken host is paused within probeInterval plus probeTimeout.
const (
	probeInterval       = 10 * time.Second
	brokenProbeInterval = 2 * time.Second
	probeTimeout        = 18 * time.Second
	maxProblem          = 300 // bytes
)

// canceledProbeWait is how long a canceled check waits for its probe, which may still write to the data directory. A
// disk that hangs must not block the shutdown.
const canceledProbeWait = time.Second

// healthMonitor probes the host. The probe depends on no pipeline and on no other host.
type healthMonitor struct {
	probe   func(context.Context) error
	changed func()
	hangs   func()
	log     *slog.Logger

	running singleflight.Group // a probe can block in the kernel, so they must not pile up
	failure atomic.Pointer[string]
}

// problem returns the error of the last probe, or "".
func (h *healthMonitor) problem() string {
	if text := h.failure.Load(); text != nil {
		return *text
	}
	return ""
}

// run probes the host until ctx is done.
func (h *healthMonitor) run(ctx context.Context) error {
	for last := time.Now(); backoff.Sleep(ctx, brokenProbeInterval); {
		if h.problem() != "" || time.Since(last) >= probeInterval {
			h.check(ctx)
			last = time.Now()
		}
	}
	return nil
}

// check probes the host now.
func (h *healthMonitor) check(ctx context.Context) {
	result := h.running.DoChan("", func() (any, error) { return nil, h.probe(ctx) })

	var err error
	select {
	case r := <-result:
		err = r.Err
	case <-time.After(probeTimeout):
		err = fmt.Errorf("its disk or git did not respond within %s", probeTimeout)
		defer h.hangs()
	case <-ctx.Done():
		select {
		case <-result:
		case <-time.After(canceledProbeWait):
		}
	}

	if ctx.Err() == nil && !errors.Is(err, context.Canceled) {
		h.record(err)
	}
}

func (h *healthMonitor) record(err error) {
	if err == nil {
		if h.failure.Swap(nil) != nil {
			h.changed()
			h.log.Info("the host works again; accepting jobs")
		}
		return
	}

	if h.failure.Swap(new(display.Line(err.Error(), maxProblem))) == nil {
		h.changed()
		h.log.Error("the host is broken; not accepting jobs until it works again", "error", err)
	}
}

func (r *Runner) probeHost(ctx context.Context) error {
	if err := probeLimits(); err != nil {
		return err
	}
	if err := r.probeDirectory(); err != nil {
		return err
	}

	r.noExec.Store(r.forbidsPrograms())
	return r.cfg.Probe(ctx)
}

// probeDirectory checks the data directory. It does not sync, because the writes of a job can delay that for long. A full
// disk is left to diskMonitor.
func (r *Runner) probeDirectory() error {
	attempts := filepath.Join(r.cfg.Dir, "attempts")
	err := os.MkdirAll(attempts, 0o700)
	if err == nil {
		err = unix.Access(attempts, unix.W_OK)
	}
	if err == nil {
		err = probeDisk(filepath.Join(r.cfg.Dir, "probe"), false)
	}

	if err != nil && !errors.Is(err, unix.ENOSPC) {
		return fmt.Errorf("cannot write to its data directory: %w", err)
	}
	return nil
}

// checkDiskAfter corrects the outcome of a job whose step may have failed because of its host's disk. A job
// whose own files take most of a full disk stays failed, because it would fill the next host too.
func (r *Runner) checkDiskAfter(a *attempt, o *fsm.Outcome) {
	if r.cfg.Probe == nil || o.Status != fsm.Failed {
		return
	}

	if err := r.probeDirectory(); err != nil {
		o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
		o.Message = appendMessage(o.Message, "the host "+err.Error())
		return
	}

	if o.ExitCode == exitNotExecutable && r.forbidsPrograms() {
		o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
		o.Message = appendMessage(o.Message, "the host's data directory is mounted with noexec; remove that option")
		return
	}

	usage, found := r.disk.exhausted()
	if !found || o.Cause != fsm.CauseFailure {
		return
	}

	o.Message = appendMessage(o.Message, fmt.Sprintf("the host's disk is full (%s)", formatUsage(usage)))
	if own := dirSize(r.dir(a.ref)); own > usage.Size/2 {
		o.Message += ", and the job's files take " + display.Bytes(own)
		return
	}
	o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
}

// forbidsPrograms reports whether the data directory is mounted with noexec. That does not pause the host, because many
// jobs run no program of their workspace. The leader gives it only the jobs that no other host can run.
func (r *Runner) forbidsPrograms() bool {
	probe := filepath.Join(r.cfg.Dir, "probe")
	return os.Chmod(probe, 0o700) == nil && errors.Is(unix.Access(probe, unix.X_OK), unix.EACCES)
}

// exitNotExecutable is the exit code of a shell that may not run a program.
const exitNotExecutable = 126

// abandonPreparations ends the attempts that are still fetching or planning, so that their jobs can move.
func (r *Runner) abandonPreparations() {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, a := range r.attempts {
		if a.state == running && !a.started && !a.reachedExecutor {
			a.cancelPrep(errStopped)
		}
	}
}
