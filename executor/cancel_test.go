package executor_test

import (
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var (
	onCancel  = pipeline.When{On: pipeline.Never, Cleanup: pipeline.Cleanup{Canceled: true}}
	onTimeout = pipeline.When{On: pipeline.Never, Cleanup: pipeline.Cleanup{Timeout: true}}
)

// cancelInBackground cancels the run. The test waits for the call to return when it ends.
func cancelInBackground(t *testing.T, run executor.Run) {
	var canceling sync.WaitGroup
	canceling.Go(func() {
		if err := run.(executor.Canceler).Cancel(t.Context(), time.Minute); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	})
	t.Cleanup(canceling.Wait)
}

func cleanupAfterCancel(t *testing.T, h *harness) {
	task := h.task(t, "echo early", "echo up; exec sleep 600", "echo always", "echo timeout", "echo first; exit 3", "echo second")
	steps := task.Work.Spec.Steps
	steps[0].When, steps[2].When.On, steps[3].When, steps[4].When, steps[5].When =
		onCancel, pipeline.Always, onTimeout, onCancel, onCancel
	run := h.start(t, task)
	waitForLine(t, task, "up")
	cancelInBackground(t, run)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
	if got := stepOutput(t, task); got != "up\nfirst\nsecond\n" {
		t.Errorf("output = %q", got)
	}
}

func cleanupAfterTimeout(t *testing.T, h *harness) {
	// The second step is running when the job times out, and must not be interrupted.
	task := h.task(t, "exec sleep 600", "until [ -e stopped ]; do sleep 0.05; done; echo finished", "echo canceled", "touch stopped")
	task.Work.Spec.Timeout = 2 * time.Second
	steps := task.Work.Spec.Steps
	steps[1].Parallel, steps[1].When.Cleanup, steps[2].When = true, onTimeout.Cleanup, onCancel
	steps[3].Parallel, steps[3].Needs, steps[3].When = true, []int{0}, onTimeout
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseTimeout, "the job timed out")
	if got := stepOutput(t, task); got != "finished\n" {
		t.Errorf("output = %q", got)
	}
}

// startCleanup cancels a job, and returns when its first cleanup step is running. That step ignores SIGTERM.
func startCleanup(t *testing.T, h *harness, fenceGrace time.Duration) (executor.Task, executor.Run) {
	task := h.task(t, "echo started; exec sleep 600", ignoresSIGTERM, "echo late")
	task.FenceGrace, task.Work.Spec.Steps[1].When, task.Work.Spec.Steps[2].When = fenceGrace, onCancel, onCancel
	run := h.start(t, task)
	waitForLine(t, task, "started")
	cancelInBackground(t, run)
	waitForLine(t, task, "up")
	return task, run
}

func stopEndsCleanup(t *testing.T, h *harness) {
	task, run := startCleanup(t, h, 0)
	stop(t, run, 0)
	if o := wait(t, run); o.Status != fsm.Canceled || stepOutput(t, task) != "started\nup\n" {
		t.Errorf("%+v, output = %q", o, stepOutput(t, task))
	}
}

func TestFenceEndsCleanup(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	renew(t, h, time.Hour)
	task, run := startCleanup(t, h, 100*time.Millisecond)
	renew(t, h, -time.Second) // the test does not call Stop
	if o := wait(t, run); o.Steps[1].Cause != fsm.CauseNodeLost || o.Steps[2].Status != fsm.Skipped {
		t.Errorf("%+v, output = %q", o, stepOutput(t, task))
	}
}

func TestCleanupSurvivesRestart(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "echo up; exec sleep 600", "echo cleaning; until [ -e go ]; do sleep 0.05; done; echo done")
	task.Work.Spec.Steps[1].When = onCancel
	h.startInKilledProcess(t, task)
	var run executor.Run
	for range 2 { // the second restart happens during the cleanup, and repeats the request
		var err error
		if run, err = h.ex.Adopt(t.Context(), task); err != nil {
			t.Fatal(err)
		}
		cancelInBackground(t, run)
		waitForLine(t, task, "cleaning")
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
	if got := stepOutput(t, task); got != "up\ncleaning\ndone\n" {
		t.Errorf("output = %q", got)
	}
}
