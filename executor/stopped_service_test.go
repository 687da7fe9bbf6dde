package executor_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// An engine that shuts down stops its containers in any order, so a step can fail before its own container is stopped.
func TestServiceStoppedByTheEngine(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		proxy := newSocketProxy(t)
		h := newDocker(t, func(c *executor.DockerConfig) { c.Host = "unix://" + proxy.path })
		task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done; echo end; exit 4")
		task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
		if restarts { // a restarted engine has no events
			task.Work.Spec.Services = []pipeline.Service{shellService("db", "true", nil)}
		}

		run := h.start(t, task)
		waitForLine(t, task, "up")
		db := "narwhal-" + string(h.node) + "-" + task.Ref.Job.String() + "-1-" + task.Ref.Token.String() + "-service-db"
		if restarts {
			proxy.close()
		} else if _, err := engineClient(t).ContainerStop(t.Context(), db, client.ContainerStopOptions{Timeout: new(0)}); err != nil {
			t.Fatal(err)
		}

		touch(t, filepath.Join(task.Workspace, "go"))
		waitForLine(t, task, "end")
		if restarts {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := run.Wait(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("Wait without an engine: %v", err)
			}
			proxy.open()
		}
		expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "service db")
	}
}
