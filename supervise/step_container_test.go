package supervise_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// startStepContainer starts a process that acts as the step container "sat". The socket directory's path is
// deliberately longer than a socket address allows.
func (j *job) startStepContainer() *exec.Cmd {
	j.t.Helper()
	dir := filepath.Join(j.dir, strings.Repeat("long", 40))
	j.task.SocketDir = filepath.Join(dir, supervise.SocketsDir)
	if err := os.MkdirAll(j.task.SocketDir, 0o755); err != nil {
		j.t.Fatal(err)
	}
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), stepContainerEnv+"="+dir)
	child.Stderr = new(bytes.Buffer)
	if err := child.Start(); err != nil {
		j.t.Fatal(err)
	}
	j.t.Cleanup(func() {
		_ = child.Process.Kill()
		_ = child.Wait()
	})
	return child
}

// expectCleanExit waits for the step container to exit by itself, without an error.
func expectCleanExit(t *testing.T, child *exec.Cmd) {
	t.Helper()
	waitGone(t, child.Process.Pid)
	if err := child.Wait(); err != nil || child.Stderr.(*bytes.Buffer).Len() > 0 {
		t.Errorf("the step container exited with %v: %s", err, child.Stderr)
	}
}

func TestStepContainer(t *testing.T) {
	j := newJob(t,
		"echo $BELOW $OVER $MORE $PPID",
		"echo $BELOW $OVER $MORE $PPID; echo $TOKEN; pwd; printf half; while ! grep -q 'half$' log; do sleep 0.01; done; echo ' more'; echo err >&2; sh -c 'i=0; while [ $i -lt 50000 ]; do i=$((i+1)); done; dd if=/dev/zero of=/dev/null bs=200M count=1 2>/dev/null'",
		"echo here",
		"echo x >> tries; [ $(wc -l < tries) -ge 2 ]; exit 6")
	child := j.startStepContainer()
	j.task.Env = append(j.task.Env, "OVER=task")
	j.task.SecretValues = map[string]string{"TOKEN": "s3cret-value"}
	for _, i := range []int{1, 3} {
		j.task.Steps[i].Satellite = "sat"
		j.task.Steps[i].Env = []string{"MORE=step"}
		j.task.Steps[i].Secrets = []string{"TOKEN"}
	}
	j.task.Steps[3].Retry = &pipeline.Retry{Max: 3, ExitCodes: []int{1}}
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 6, `exit 6" exited with code 6`)
	want := fmt.Sprintf("0 task %d\n1 satellite task step %d\n1 ***\n1 %s\n1 half more\n1 err\n2 here\n", os.Getpid(), child.Process.Pid, j.dir)
	if got := j.output(); got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
	if s := o.Steps[3]; s.Tries != 2 || o.Steps[1].CPUTime < time.Millisecond || o.Steps[1].PeakMemory == 0 {
		t.Errorf("unexpected tries or usage: %+v", o.Steps)
	}
	expectCleanExit(t, child)
}

func TestStepContainerStop(t *testing.T) {
	needs.Time(t)
	for name, c := range map[string]struct {
		command string
		status  fsm.Status
		cause   fsm.Cause
		exit    int
		message string
	}{
		"cancel":  {"trap 'echo tidy; exit 3' TERM; echo up; while :; do sleep 0.05; done", fsm.Canceled, fsm.CauseCanceled, 3, "canceled"},
		"ignored": {"trap '' TERM; echo up; sleep 600; sleep 600", fsm.Canceled, fsm.CauseCanceled, 137, "canceled"},
		"step":    {"echo up; sleep 600", fsm.Failed, fsm.CauseTimeout, 143, "step s0: timed out after"},
		"job":     {"echo up; sleep 600", fsm.Failed, fsm.CauseTimeout, 143, "the job timed out after"},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, c.command, "echo later", "echo tell")
			child := j.startStepContainer()
			j.task.Steps[0].Satellite = "sat"
			j.task.Steps[2].On = pipeline.OnFailure
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			var stopping chan struct{}
			now := make(chan struct{})
			switch name {
			case "step":
				j.task.Steps[0].Timeout = 5 * time.Second // long enough for the step to start on a busy host
			case "job":
				j.task.Timeout = 5 * time.Second
			default:
				stopping = make(chan struct{})
				go func() {
					defer close(stopping)
					j.waitForLine(ctx, "up")
					cancel(&supervise.Stop{Grace: time.Hour, Now: now})
					if name == "ignored" {
						close(now)
					}
				}()
			}
			o := j.run(ctx)
			if stopping != nil {
				<-stopping
			}
			expect(t, o, c.status, c.cause, c.exit, c.message)
			if ran := strings.Contains(j.output(), "2 tell"); ran != (name == "step") {
				t.Errorf("output = %q", j.output())
			}
			expectCleanExit(t, child)
		})
	}
}

func TestStepContainerKillsBackgroundProcesses(t *testing.T) {
	j := newJob(t, "(trap '' TERM; while :; do echo beat; sleep 0.05; done) & echo $! > loud; sleep 600 >/dev/null 2>&1 & echo $! > silent",
		"kill -0 $(cat loud) $(cat silent); while [ $(grep -c beat log) -lt 5 ]; do sleep 0.01; done; echo heard")
	child := j.startStepContainer()
	j.task.Steps[0].Satellite = "sat"
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	expectCleanExit(t, child)
	for _, name := range []string{"loud", "silent"} {
		text, err := os.ReadFile(filepath.Join(j.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		waitGone(t, pid)
	}
	if !strings.Contains(j.output(), "0 beat\n") || !strings.Contains(j.output(), "1 heard\n") {
		t.Errorf("output = %q", j.output())
	}
}

// sleepingStep is the command that runAndKillContainer expects.
const sleepingStep = "echo $$ > shell; echo $PPID; sleep 600"

// runAndKillContainer runs a job whose first step is sleepingStep. During that step it kills the step container and
// its processes, as the death of a real container would.
func (j *job) runAndKillContainer(child *exec.Cmd) fsm.Outcome {
	var killing sync.WaitGroup
	killing.Go(func() {
		j.waitForLine(j.t.Context(), strconv.Itoa(child.Process.Pid))
		_ = child.Process.Kill()
		text, err := os.ReadFile(filepath.Join(j.dir, "shell"))
		if err != nil {
			j.t.Error(err)
			return
		}
		shell, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err == nil {
			err = syscall.Kill(-shell, syscall.SIGKILL)
		}
		if err != nil {
			j.t.Errorf("kill the step's shell %q: %v", text, err)
		}
	})
	o := j.run(j.t.Context())
	killing.Wait()
	return o
}

func TestStepContainerDies(t *testing.T) {
	j := newJob(t, sleepingStep, "echo tidy")
	child := j.startStepContainer()
	j.task.Steps[0].Satellite = "sat"
	j.task.Steps[1].On = pipeline.Always
	o := j.runAndKillContainer(child)
	expect(t, o, fsm.Errored, "", 0, "step s0: the step's container exited during the step")
	if !strings.Contains(j.output(), "1 tidy\n") {
		t.Errorf("output = %q", j.output())
	}
}

func TestAllowFailureCoversStepErrors(t *testing.T) {
	j := newJob(t, sleepingStep, "echo goes on")
	child := j.startStepContainer()
	j.task.Steps[0].Satellite, j.task.Steps[0].AllowFailure = "sat", true
	o := j.runAndKillContainer(child)
	if expect(t, o, fsm.Passed, "", 0, ""); statuses(o) != "errored! passed" || !strings.HasSuffix(j.output(), "1 goes on\n") {
		t.Errorf("step statuses = %s, output = %q", statuses(o), j.output())
	}
}

func TestStepContainerNeverStarts(t *testing.T) {
	j := newJob(t, "echo not", "echo neither")
	j.task.Steps[1].Satellite = "sat"
	expect(t, j.run(t.Context()), fsm.Errored, "", 0, "step s1 needs its own container, but this job does not run in containers")
	j.task.SocketDir = j.dir
	j.task.Timeout = 100 * time.Millisecond
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseTimeout, 0, "the job timed out")
	if j.output() != "" {
		t.Errorf("output = %q, want none", j.output())
	}
}

// TestInvalidStepContainerResponse checks that malformed or forged frames make the step end in an error.
func TestInvalidStepContainerResponse(t *testing.T) {
	for name, resp := range map[string]string{
		"empty":            "",
		"not a frame":      "HTTP/1.1 400 Bad Request\r\n\r\n",
		"oversized frame":  "o\xff\xff\xff\xff",
		"invalid response": "e\x00\x00\x00\x02[]",
		"missing status":   "e\x00\x00\x00\x02{}",
		"invalid status":   "e\x00\x00\x00\x14{\"status\":\"running\"} ",
		"skipped":          "e\x00\x00\x00\x14{\"status\":\"skipped\"} ",
	} {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "true")
			j.task.Steps[0].Satellite, j.task.SocketDir = "sat", j.dir
			l, err := net.Listen("unix", filepath.Join(j.dir, "sat.sock"))
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			served := make(chan struct{})
			go func() {
				defer close(served)
				conn, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Read(make([]byte, 1))
				_, _ = conn.Write([]byte(resp))
				_ = conn.Close()
			}()
			expect(t, j.run(t.Context()), fsm.Errored, "", 0, "step s0: ")
			<-served
		})
	}
}
