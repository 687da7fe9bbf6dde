package executor_test

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestEngineIsKilledAndRestarted kills and restarts the engine while jobs are running.
func TestEngineIsKilledAndRestarted(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	for name, c := range map[string]struct {
		options     []string
		wantOutcome func(fsm.Outcome) bool
	}{
		"with live-restore": {[]string{"--live-restore"}, func(o fsm.Outcome) bool { return o.Status == fsm.Passed }},
		// The restarted engine stops the containers. That counts as a lost node, not as a job failure.
		"without": {nil, func(o fsm.Outcome) bool { return o.Status == fsm.Errored && o.Cause == fsm.CauseNodeLost }},
	} {
		t.Run(name, func(t *testing.T) {
			engine, err := testcluster.StartEngine(t.Context(), []string{busybox}, c.options...)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := engine.Close(); err != nil {
					t.Error(err)
				}
			})
			h := newDocker(t, func(c *executor.DockerConfig) { c.Host = "unix://" + engine.Socket() })
			type job struct {
				task executor.Task
				run  executor.Run
			}
			var jobs []job
			for range 3 {
				task := h.task(t, "echo up; i=0; while [ ! -e go ]; do echo $i; i=$((i+1)); sleep 0.05; done; echo end")
				run := h.start(t, task)
				waitForLine(t, task, "up")
				jobs = append(jobs, job{task, run})
			}
			outcomes := make(chan fsm.Outcome, len(jobs))
			for _, j := range jobs {
				go func() {
					o, err := j.run.Wait(t.Context())
					if err != nil {
						t.Error(err)
					}
					outcomes <- o
				}()
			}
			engine.Kill()
			if c.options != nil {
				touch(t, filepath.Join(jobs[0].task.Workspace, "go")) // one job finishes while the engine is down
				waitForLine(t, jobs[0].task, "end")
			}
			if err := engine.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, j := range jobs {
				touch(t, filepath.Join(j.task.Workspace, "go"))
			}
			for range jobs {
				select {
				case o := <-outcomes:
					if !c.wantOutcome(o) {
						t.Errorf("got %+v", o)
					}
				case <-time.After(testTimeout):
					t.Fatal("a job did not end")
				}
			}
			if c.options == nil {
				return
			}
			for _, j := range jobs {
				lines := strings.Split(strings.TrimSpace(stepOutput(t, j.task)), "\n")
				for i, line := range lines[1 : len(lines)-1] {
					if line != strconv.Itoa(i) {
						t.Fatalf("the log has a gap: line %d is %q", i, line)
					}
				}
			}
		})
	}
}
