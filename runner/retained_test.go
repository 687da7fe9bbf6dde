package runner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// retainingExecutor is a fakeExecutor that can retain failed jobs.
type retainingExecutor struct {
	*fakeExecutor
	retained []fsm.AttemptRef
}

func (e *retainingExecutor) Revive(_ context.Context, t executor.Task, _ time.Time) error {
	e.update(func() { e.retained = append(e.retained, t.Ref) })
	return nil
}

func (e *retainingExecutor) EnterKept(context.Context, executor.Task) (io.ReadWriteCloser, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func (e *retainingExecutor) Sweep(_ context.Context, keep func(fsm.AttemptRef) bool) error {
	e.mu.Lock()
	kept := slices.Clone(e.retained)
	e.mu.Unlock()
	kept = slices.DeleteFunc(kept, func(ref fsm.AttemptRef) bool { return !keep(ref) })
	e.update(func() { e.retained = kept })
	return nil
}

func memory(bytes int64) func(*pipeline.Job) {
	return func(j *pipeline.Job) { j.Resources.Memory = bytes }
}

// Shells can be opened in failed jobs, also after a restart, until another job needs the memory.
func TestFailedJobsAreRetained(t *testing.T) {
	n := newTestNode(t)
	exec := &retainingExecutor{fakeExecutor: n.exec}
	n.adjust = func(c *Config) {
		c.Executor, c.KeepFailed, c.LeaveRunning, c.Node.Capacity.Memory = exec, time.Hour, true, 100
	}
	n.start()
	failed, alsoFailed, passes, next := ref(1, 1, 7), ref(2, 1, 8), ref(3, 1, 9), ref(4, 1, 10)
	n.leader.assign(job(failed, memory(60)), job(alsoFailed, memory(60)), job(passes))
	for _, r := range []fsm.AttemptRef{failed, alsoFailed, passes} {
		n.exec.awaitRun(t, r)
	}
	n.exec.exit(passes, passed())
	for _, r := range []fsm.AttemptRef{failed, alsoFailed} {
		n.exec.exit(r, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 1})
		if o := n.leader.awaitOutcome(t, r); o.Status != fsm.Failed {
			t.Errorf("outcome is %+v", o)
		}
		n.exec.await(t, r.String()+" to be retained", func() bool { return slices.Contains(exec.retained, r) })
	}
	n.awaitAllClosed()
	n.shutdown()
	n.start()
	enter := func(r fsm.AttemptRef) (io.Closer, error) { return n.r.Enter(context.Background(), r.Job, r.N) }
	in, err := enter(failed)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := enter(alsoFailed); !errors.Is(err, ErrNoMemory) {
		t.Errorf("second shell: got %v, want ErrNoMemory", err)
	}
	_ = in.Close()
	if in, err = enter(alsoFailed); err != nil {
		t.Errorf("second shell after the first was closed: %v", err)
	}
	if _, err := enter(passes); !errors.Is(err, ErrNotRunning) {
		t.Errorf("shell in a passed job: got %v, want ErrNotRunning", err)
	}
	n.r.cleanup(t.Context(), time.Now())
	if _, err := os.Stat(n.r.workspace(alsoFailed)); err != nil {
		t.Errorf("cleanup removed the workspace of a retained job: %v", err)
	}
	n.leader.assign(job(next, memory(60)))
	n.exec.await(t, "the job with an open shell to be evicted", func() bool { return slices.Equal(exec.retained, []fsm.AttemptRef{failed}) })
	_ = in.Close()
	n.exec.awaitRun(t, next)
	n.exec.exit(next, passed())
	n.awaitAllClosed()
	n.shutdown()
	if _, err := os.Stat(n.r.workspace(alsoFailed)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("workspace of the evicted job still exists: %v", err)
	}
}

func TestRetainedJobExpires(t *testing.T) {
	n := newTestNode(t)
	exec := &retainingExecutor{fakeExecutor: n.exec}
	n.adjust = func(c *Config) { c.Executor, c.KeepFailed = exec, 10*time.Millisecond }
	n.start()
	r := ref(1, 1, 7)
	n.leader.assign(job(r))
	n.exec.awaitRun(t, r)
	n.exec.exit(r, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	n.leader.awaitOutcome(t, r)
	n.awaitAllClosed()
	n.exec.await(t, "the retained job to expire", func() bool { return len(n.r.retained.all()) == 0 && len(exec.retained) == 0 })
	n.shutdown()
}

func TestLastStopRemovesRetainedJobs(t *testing.T) {
	n := newTestNode(t)
	exec := &retainingExecutor{fakeExecutor: n.exec}
	n.adjust = func(c *Config) { c.Executor, c.KeepFailed, c.LeaveRunning = exec, time.Hour, true }
	n.start()
	r := ref(1, 1, 7)
	n.leader.assign(job(r))
	n.exec.awaitRun(t, r)
	n.exec.exit(r, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	n.exec.await(t, "the job to be retained", func() bool { return len(exec.retained) == 1 })
	n.stopCause = link.ErrRefused
	n.shutdown()
	if len(exec.retained) > 0 {
		t.Errorf("%v is still retained", exec.retained)
	}
}

func TestOldestRetainedJobIsEvicted(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	jobs := loadRetained(t.TempDir()+"/kept", quiet)
	now := time.Now()
	for i := range maxRetained + 2 {
		if err := jobs.add(&retainedJob{Ref: ref(i+1, 1, 7), Until: now.Add(time.Minute)}); err != nil {
			t.Fatal(err)
		}
	}
	removed, next, err := jobs.removeExpired(now)
	if err != nil || len(removed) != 2 || removed[0].Ref.Job.Build != 1 || next != time.Minute {
		t.Errorf("removed %d jobs, next expiry in %s, error %v; want 2 and 1m", len(removed), next, err)
	}
	again := loadRetained(jobs.path, quiet)
	if len(again.all()) != maxRetained || again.all()[0].Ref != ref(3, 1, 7) {
		t.Errorf("unexpected list of %d jobs on disk", len(again.all()))
	}
}

// An older release can leave a truncated list after a power failure. The node must still start.
func TestUnreadableRetainedListIsIgnored(t *testing.T) {
	n := newTestNode(t)
	var logs logBuffer
	n.adjust = func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&logs, nil)) }
	for _, text := range []string{"", `[{"ref":`} {
		if err := os.WriteFile(filepath.Join(n.dir, "failed-jobs.json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		n.start()
		if kept := n.r.retained.all(); len(kept) > 0 {
			t.Errorf("list %q: loaded %d jobs, want none", text, len(kept))
		}
		n.shutdown()
	}
	if times := logs.count("cannot read the list"); times != 2 {
		t.Errorf("warning was logged %d times, want 2", times)
	}
}
