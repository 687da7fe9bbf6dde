package executor_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// TestResultNeedsNoEngineCall checks that a job's result is known without the engine, but only after its last process
// has ended. The container is then removed by Release or, after a crash, by Sweep.
func TestResultNeedsNoEngineCall(t *testing.T) {
	t.Parallel()
	var refuse atomic.Bool
	var refused atomic.Int64
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if refuse.Load() {
			refused.Add(1)
			http.Error(w, "unavailable", http.StatusServiceUnavailable)
			return
		}
		engine.ServeHTTP(w, r)
	})
	h, c := newDocker(t, func(c *executor.DockerConfig) { c.Host = host }), engineClient(t)
	for _, crash := range []bool{false, true} {
		task := h.task(t, "setsid sleep 600 >/dev/null 2>&1 & echo up; until [ -e go ]; do sleep 0.05; done; exit 3")
		run := h.start(t, task).(executor.EarlyResulter)
		waitForLine(t, task, "up")
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		if len(jobProcesses(t, task)) == 0 {
			t.Fatal("the job's processes were not found")
		}
		refuse.Store(true)
		if err := os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		o, err := run.Result(ctx)
		left := jobProcesses(t, task)
		refuse.Store(false)
		if err != nil || refused.Load() > 0 || len(left) > 0 {
			t.Fatalf("Result: error %v, %d engine calls, running processes %v", err, refused.Load(), left)
		}
		expect(t, o, fsm.Failed, fsm.CauseFailure, "")
		if _, err := c.ContainerInspect(ctx, containerName(h, task), client.ContainerInspectOptions{}); err != nil {
			t.Errorf("the container was removed before Release: %v", err)
		}
		if crash {
			err = h.restart(t).Sweep(ctx, keepNone)
		} else {
			err = run.Release(ctx)
		}
		if _, inspectErr := c.ContainerInspect(ctx, containerName(h, task), client.ContainerInspectOptions{}); err != nil || inspectErr == nil {
			t.Errorf("crash = %v: the container was not removed: %v", crash, err)
		}
	}
}

// jobProcesses returns the host's processes that the task's steps started.
func jobProcesses(t *testing.T, task executor.Task) (found []supervise.Proc) {
	t.Helper()
	procs, err := supervise.Processes()
	if err != nil {
		t.Fatal(err)
	}
	match := supervise.MatchEnv([]string{"NARWHAL_NODE_ID=" + string(task.Node), "NARWHAL_JOB=" + task.Ref.Job.String()})
	for _, p := range procs {
		if match(p) {
			found = append(found, p)
		}
	}
	return found
}

// TestPrewarmAfterRestart checks that the first job after a restart finds a warm container.
func TestPrewarmAfterRestart(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	if err := h.dockerExecutor().RemoveNetwork(t.Context()); err != nil { // as at shutdown
		t.Fatal(err)
	}
	d := h.restart(t)
	d.Prewarm(t.Context())
	h.ex, h.warm = d, true
	expect(t, h.run(t, h.task(t, "true")), fsm.Passed, "", "")
}

// TestResultPrecedesRemovalOfServices checks that no process of a service is left when the result is known, and that
// the engine removes nothing until then. A crash at that point must not change the outcome or cause leftovers.
func TestResultPrecedesRemovalOfServices(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	for _, crash := range []bool{false, true} {
		task := h.task(t, "exit 3")
		db := shellService("db", "echo started; touch /tmp/said; sleep 600",
			&pipeline.Ready{Command: []string{"test", "-e", "/tmp/said"}, Timeout: testTimeout})
		db.Env = map[string]string{"NARWHAL_NODE_ID": string(task.Node), "NARWHAL_JOB": task.Ref.Job.String()}
		task.Work.Spec.Services = []pipeline.Service{db}
		run := h.start(t, task).(executor.EarlyResulter)
		if len(jobProcesses(t, task)) == 0 {
			t.Fatal("the service's processes were not found")
		}
		o, err := run.Result(t.Context())
		if left := jobProcesses(t, task); err != nil || len(left) > 0 {
			t.Fatalf("Result: error %v, running processes %v", err, left)
		}
		expect(t, o, fsm.Failed, fsm.CauseFailure, "exited with code 3")
		if left := nodeResources(t, c, h.node); len(left) != 3 {
			t.Errorf("resources before Release = %q, want two containers and their network", left)
		}
		if crash {
			adopted, err := h.restart(t).Adopt(t.Context(), task)
			if err != nil {
				t.Fatal(err)
			}
			if again := wait(t, adopted); again.Message != o.Message {
				t.Errorf("message after the crash = %q, want %q", again.Message, o.Message)
			}
		} else if err := run.Release(t.Context()); err != nil {
			t.Error(err)
		}
		if got := systemLog(t, task); strings.Count(got, "service db: started") != 1 {
			t.Errorf("want the service's output once in the log:\n%s", got)
		}
		if left := nodeResources(t, c, h.node); len(left) > 0 {
			t.Errorf("crash = %v: leftover resources: %v", crash, left)
		}
	}
}
