package runner

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/link"
)

// place says what the steps run in.
func (r *Runner) describeEnvironment(w link.Work) string {
	if r.cfg.Node.Executor == "process" {
		return "as processes of the machine, without an image"
	}
	return "image " + w.Spec.Image
}

// trash is where what is being removed lies for a moment.
func (r *Runner) trashDir() string { return filepath.Join(r.cfg.Dir, "trash") }

// What there is in an attempt's folder, besides what package executor puts there.
const (
	workspaceDir = "src" // the checkout
	logFile      = "log"
	journalFile  = "journal" // the executor's
)

func (r *Runner) workspace(ref fsm.AttemptRef) string { return filepath.Join(r.dir(ref), workspaceDir) }

func (r *Runner) task(a *attempt) executor.Task {
	var fence time.Duration
	if a.exclusive() {
		fence = r.cfg.FenceGrace
	}
	// What a task says of itself the executor gives to the steps.
	env := map[string]string{"NARWHAL_URL": r.cfg.URL, "NARWHAL_NODE": r.cfg.Node.Name}
	if r.cfg.TraceParent != nil {
		env["TRACEPARENT"] = r.cfg.TraceParent(a.ref.Job, a.ref.N)
	}
	return executor.Task{
		FenceGrace: fence, Keep: r.cfg.KeepFailed > 0,
		Ref: a.ref, Work: a.work, Cluster: r.cfg.Cluster, Node: r.cfg.Node.ID,
		Dir: r.dir(a.ref), Workspace: r.workspace(a.ref),
		ObjectsDir: r.cfg.Checkout.ObjectsDir(a.work.Commit),
		CacheLimit: r.archives.limits.withDefaults().Cache, ArtifactsLimit: r.archives.limits.withDefaults().Artifacts,
		Approvals: r.approvalKeys(a.ref, a.work.Spec),
		Env:       env,
	}
}

// clear removes what an attempt that is over needs no more: all but its log and the
// journal.
func (r *Runner) cleanAttempt(ctx context.Context, ref fsm.AttemptRef) { r.cleanDir(ctx, r.dir(ref)) }

func (r *Runner) cleanDir(ctx context.Context, dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("look for leftovers", "path", dir, "error", err)
	}
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasPrefix(name, logFile), name == journalFile: // people read the log, which may have a mark beside it, and a sweep the journal
			continue
		case name == workspaceDir && r.cfg.KeepWorkspace:
			continue
		}
		r.remove(ctx, filepath.Join(dir, e.Name()))
	}
}

// words are narwhal's own in an attempt's log. A log that can't be written
// keeps no job from running.
type systemLog struct {
	w    *joblog.Writer
	path string
	warn func(string, ...any)
	ref  fsm.AttemptRef
}

func (r *Runner) wantText(a *attempt) *systemLog {
	dir := r.dir(a.ref)
	w := &systemLog{path: filepath.Join(dir, logFile), warn: r.log.Warn, ref: a.ref}
	err := os.MkdirAll(dir, 0o755) // a container's user reads it; the folder above is closed
	if err == nil {
		w.w, err = joblog.Create(w.path, 0)
	}
	if err != nil {
		w.warn("open job log", "attempt", a.ref.String(), "error", err)
	}
	r.cfg.Copies.Watch(a.ref, w.path)
	return w
}

func (w *systemLog) logf(format string, args ...any) {
	if w.w != nil {
		w.w.Printf(format, args...)
	}
}

// hide keeps the job's secrets out of what is said from then on.
func (w *systemLog) maskSecrets(t executor.Task) {
	if w.w != nil {
		w.w.Mask(t.Mask())
	}
}

// close gives the log's size, with what others have written to it.
func (w *systemLog) close() int64 {
	if w.w == nil {
		return 0
	}
	if err := w.w.Close(); err != nil {
		w.warn("close job log", "attempt", w.ref.String(), "error", err)
	}
	info, err := os.Stat(w.path)
	if err != nil {
		w.warn("measure job log", "attempt", w.ref.String(), "error", err)
		return 0
	}
	return info.Size()
}
