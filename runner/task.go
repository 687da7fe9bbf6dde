package runner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/link"
)

// describeEnvironment describes where the steps run, for the job log.
func (r *Runner) describeEnvironment(w link.Work) string {
	if r.cfg.Node.Executor == "process" {
		return "host processes (no image)"
	}
	return "image " + w.Spec.Image
}

// limiter is an executor that may be unable to limit memory and CPU.
type limiter interface{ Limits() bool }

var _ limiter = (*executor.Process)(nil)

// describeLimits describes the job's limits, for the job log.
func (r *Runner) describeLimits(a *attempt) string {
	limits := a.work.Spec.Resources

	text := "memory limit " + display.Bytes(limits.Memory)
	if a.work.UnreservedMemory > 0 {
		text += " (" + display.Bytes(a.reservedMemory()) + " reserved)"
	}
	if !a.work.Spec.CPUBurst {
		text += fmt.Sprintf(", CPU limit %g", float64(limits.CPU)/1000)
	}
	if e, ok := r.cfg.Executor.(limiter); ok && !e.Limits() {
		text = "no memory or CPU limit"
	}

	if limits.Disk > 0 {
		text += ", disk limit " + display.Bytes(limits.Disk)
	}
	return text
}

// trashDir returns the scratch directory for removeTree.
func (r *Runner) trashDir() string { return filepath.Join(r.cfg.Dir, "trash") }

// Entries of an attempt's directory. Package executor adds others.
const (
	workspaceDir = "src" // the checkout
	logFile      = "log"
	journalFile  = "journal" // written by the executor
)

func (r *Runner) workspace(ref fsm.AttemptRef) string { return filepath.Join(r.dir(ref), workspaceDir) }

func (r *Runner) task(a *attempt) executor.Task {
	var fence time.Duration
	if a.exclusive() {
		fence = a.fenceGrace
	}
	// The executor adds the variables that it can derive from the task.
	env := map[string]string{"NARWHAL_URL": r.cfg.URL, "NARWHAL_NODE": r.cfg.Node.Name}
	if r.cfg.TraceParent != nil {
		env["TRACEPARENT"] = r.cfg.TraceParent(a.ref.Job, a.ref.N)
	}
	return executor.Task{
		FenceGrace: fence, Keep: r.cfg.KeepFailed > 0 && !a.work.Spec.HasHostAccess(),
		Ref: a.ref, Work: a.work, Cluster: r.cfg.Cluster, Node: r.cfg.Node.ID,
		Dir: r.dir(a.ref), Workspace: r.workspace(a.ref), ObjectsDir: r.objectsDir(&a.work),
		CacheLimit: r.archives.limits.withDefaults().Cache, ArtifactsLimit: r.archives.limits.withDefaults().Artifacts,
		CheckpointLimit: r.archives.limits.withDefaults().Checkpoint,
		Approvals:       r.approvalKeys(a.ref, a.work.Spec),
		Env:             env,
	}
}

// cleanAttempt removes everything from a finished attempt's directory except its log and journal.
func (r *Runner) cleanAttempt(ctx context.Context, ref fsm.AttemptRef) { r.cleanDir(ctx, r.dir(ref)) }

func (r *Runner) cleanDir(ctx context.Context, dir string) {
	r.releaseViews(ctx, dir)

	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("cannot list leftover files", "path", dir, "error", err)
	}
	for _, e := range entries {
		switch name := e.Name(); {
		// The prefix also matches the log's marker file. The journal is kept because the sweep reads it.
		case strings.HasPrefix(name, logFile), name == journalFile:
			continue
		case name == workspaceDir && r.cfg.KeepWorkspace:
			continue
		}
		r.remove(ctx, filepath.Join(dir, e.Name()))
	}
}

// systemLog writes narwhal's own lines to a job log.
type systemLog struct {
	w    *joblog.Writer
	path string
	warn func(string, ...any)
	ref  fsm.AttemptRef
}

func (r *Runner) openSystemLog(a *attempt) *systemLog {
	dir := r.dir(a.ref)
	l := &systemLog{path: filepath.Join(dir, logFile), warn: r.log.Warn, ref: a.ref}
	err := os.MkdirAll(dir, 0o755) // readable by the container user; the parent is private
	if err == nil {
		l.w, err = joblog.Create(l.path, 0)
	}
	if err != nil {
		l.warn("cannot open job log", "attempt", a.ref.String(), "error", err)
	}
	r.cfg.Copies.Watch(a.ref, l.path)
	return l
}

func (l *systemLog) logf(format string, args ...any) {
	if l.w != nil {
		l.w.Printf(format, args...)
	}
}

// maskSecrets masks the job's secrets in all later lines.
func (l *systemLog) maskSecrets(t executor.Task) {
	if l.w != nil {
		l.w.Mask(t.Mask())
	}
}

// size returns the size of the log file, including the job's own output.
func (l *systemLog) size() int64 {
	if l.w == nil {
		return 0
	}
	return l.w.Size()
}

// unwritten returns the number of bytes that were lost to a full disk, and that the log does not mention yet.
func (l *systemLog) unwritten() int64 {
	if l.w == nil {
		return 0
	}
	return l.w.Unwritten()
}

// writable reports whether the log is open and the last line was written.
func (l *systemLog) writable() bool { return l.w != nil && l.unwritten() == 0 }

// close closes the writer and returns the size of the log file, including the job's own output.
func (l *systemLog) close() int64 {
	if l.w == nil {
		return 0
	}
	if err := l.w.Close(); err != nil {
		l.warn("cannot close job log", "attempt", l.ref.String(), "error", err)
	}
	info, err := os.Stat(l.path)
	if err != nil {
		l.warn("cannot stat job log", "attempt", l.ref.String(), "error", err)
		return 0
	}
	return info.Size()
}
