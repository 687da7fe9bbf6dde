package executor_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// TestConformance checks the behavior that all executors share.
func TestConformance(t *testing.T) {
	t.Parallel()
	executors := map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { return newProcess(t) },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
		"warm":    newWarm,
	}
	cases := map[string]func(*testing.T, *harness){
		"steps share a workspace":             stepsShareAWorkspace,
		"failing step ends the job":           failingStepEndsJob,
		"environment":                         stepEnvironment,
		"timeout":                             jobAndStepTimeouts,
		"cancel":                              cancelRunsSignalHandlers,
		"cleanup after a cancel":              cleanupAfterCancel,
		"cleanup after a timeout":             cleanupAfterTimeout,
		"stop ends the cleanup":               stopEndsCleanup,
		"from_secret":                         variablesFromSecrets,
		"cancel kills after grace":            cancelKillsAfterGrace,
		"second stop shortens grace":          secondStopShortensGrace,
		"wait can be repeated":                waitCanBeRepeated,
		"background processes are killed":     backgroundProcessesAreKilled,
		"unwritable files, missing directory": unwritableFilesAndMissingDir,
		"task without a spec":                 taskWithoutSpecIsRejected,
		"dependencies and resource limits":    dependenciesAndResourceLimits,
		"parallel steps":                      parallelSteps,
		"step conditions":                     stepConditions,
		"step is retried":                     stepIsRetried,
		"bash shell":                          bashShell,
		"allowed failure":                     allowedFailure,
		"secrets":                             secretsAreMasked,
		"artifacts":                           artifactsAndCaches,
		"values":                              stepsPassValues,
	}
	for name, newHarness := range executors {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			if h.ex.Name() != name && !h.warm {
				t.Errorf("Name() = %q", h.ex.Name())
			}
			for name, check := range cases {
				t.Run(name, func(t *testing.T) { check(t, h) })
			}
		})
	}
}

func stepsShareAWorkspace(t *testing.T, h *harness) {
	task := h.task(t, "echo one > file; echo to stderr >&2", "cat file; cat given; echo two > made")
	if err := os.WriteFile(filepath.Join(task.Workspace, "given"), []byte("from the checkout\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "to stderr\none\nfrom the checkout\n" {
		t.Errorf("output = %q", got)
	}
	if data, err := os.ReadFile(filepath.Join(task.Workspace, "made")); err != nil || string(data) != "two\n" {
		t.Errorf("file written by the step = %q, %v", data, err)
	}
	if len(o.Steps) != 2 || o.Steps[1].Name != "s1" || o.Steps[1].Status != fsm.Passed || o.LogBytes == 0 {
		t.Errorf("got %+v", o)
	}
}

func failingStepEndsJob(t *testing.T, h *harness) {
	task := h.task(t, "echo one", "exit 42", "echo three")
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseFailure, `step s1: "exit 42" exited with code 42`)
	if o.ExitCode != 42 || len(o.Steps) != 3 || o.Steps[1].ExitCode != 42 || o.Steps[2].Status != fsm.Skipped || stepOutput(t, task) != "one\n" {
		t.Errorf("outcome = %+v, output = %q", o, stepOutput(t, task))
	}
}

func stepEnvironment(t *testing.T, h *harness) {
	task := h.task(t, "env", "env")
	task.Env = map[string]string{"NARWHAL_URL": "http://n1:9797", "NARWHAL_JOB": "forged"}
	spec := task.Work.Spec
	spec.Env = map[string]string{"A": "job", "B": "job", "NARWHAL_FENCE_TOKEN": "forged", "SPACES": "a  b\nc=d $HOME"}
	spec.Steps[1].Env = map[string]string{"B": "step", "NARWHAL_ATTEMPT": "forged"}
	task.Work.Commit.PullRequest, task.Work.Commit.Base = 7, "main"
	expect(t, h.run(t, task), fsm.Passed, "", "")
	got := stepOutput(t, task)
	for _, line := range []string{
		"NARWHAL_PULL_REQUEST=7", "NARWHAL_BASE=main",
		"A=job", "B=job", "B=step", "CI=true", "NARWHAL=true", "NARWHAL_REPO=acme/api", "NARWHAL_COMMIT=" + task.Work.Commit.SHA,
		"NARWHAL_REF=refs/heads/main", "NARWHAL_BRANCH=main", "NARWHAL_TAG=", "NARWHAL_EVENT=push",
		"NARWHAL_JOB=" + task.Ref.Job.String(), "NARWHAL_ATTEMPT=1", "NARWHAL_NODE=" + string(h.node), "NARWHAL_URL=http://n1:9797",
		"NARWHAL_FENCE_TOKEN=" + task.Ref.Token.String(), "SPACES=a  b", "c=d $HOME",
	} {
		if !strings.Contains("\n"+got, "\n"+line+"\n") {
			t.Errorf("no line %q in the environment:\n%s", line, got)
		}
	}
	for _, part := range []string{nodeSecret, "forged", "EXECUTOR_TEST"} {
		if strings.Contains(got, part) {
			t.Errorf("%q is in the environment:\n%s", part, got)
		}
	}
	if strings.Count(got, "PATH=") < 2 || strings.Count(got, "HOME=") < 2 {
		t.Errorf("no PATH or HOME in:\n%s", got)
	}
}

func jobAndStepTimeouts(t *testing.T, h *harness) {
	task := h.task(t, "sleep 600", "echo later")
	task.Work.Spec.Timeout = 300 * time.Millisecond
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseTimeout, "the job timed out after 300ms")
	task = h.task(t, "sleep 600", "echo later")
	task.Work.Spec.Steps[0].Timeout = 200 * time.Millisecond
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseTimeout, "step s0: timed out after 200ms")
	if got := stepOutput(t, task); got != "" {
		t.Errorf("output = %q, want none", got)
	}
}

func stop(t *testing.T, run executor.Run, grace time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := run.Stop(ctx, grace); err != nil {
		t.Error(err)
	}
}

func cancelRunsSignalHandlers(t *testing.T, h *harness) {
	task := h.task(t, "trap 'echo tidied; exit 5' TERM; sh -c 'echo up; exec sleep 600' & wait", "echo later")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	stop(t, run, time.Minute)
	o := wait(t, run)
	expect(t, o, fsm.Canceled, fsm.CauseCanceled, "canceled")
	if got := stepOutput(t, task); got != "up\ntidied\n" || o.ExitCode != 5 {
		t.Errorf("output = %q, exit code = %d", got, o.ExitCode)
	}
	stop(t, run, time.Second) // stopping a finished attempt does nothing
}

func cancelKillsAfterGrace(t *testing.T, h *harness) {
	task := h.task(t, "trap '' TERM; echo up; while :; do sleep 0.1; done")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	stop(t, run, 200*time.Millisecond)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
}

func secondStopShortensGrace(t *testing.T, h *harness) {
	task := h.task(t, "trap '' TERM; echo up; while :; do sleep 0.1; done")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	first := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	go func() { first <- run.Stop(ctx, time.Hour) }()
	stop(t, run, 100*time.Millisecond)
	if err := <-first; err != nil {
		t.Error(err)
	}
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
}

// waitCanBeRepeated checks that an attempt survives a canceled Wait, and a Sweep that keeps it.
func waitCanBeRepeated(t *testing.T, h *harness) {
	task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := run.Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("Wait with a canceled context: error = %v, want context.Canceled", err)
	}
	if err := h.ex.Sweep(t.Context(), keepAll); err != nil { // must keep the running attempt
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Passed, "", "")
}

func backgroundProcessesAreKilled(t *testing.T, h *harness) {
	before, err := supervise.Processes()
	if err != nil {
		t.Fatal(err)
	}
	known := make(map[int]bool)
	for _, p := range before {
		known[p.Pid] = true
	}
	task := h.task(t, "sleep 98765 & setsid sleep 98765 & sleep 98765 >/dev/null 2>&1 & echo started")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		left, err := supervise.Processes()
		if err != nil {
			t.Fatal(err)
		}
		count := 0
		for _, p := range left {
			for _, entry := range p.Environ() {
				if !known[p.Pid] && entry == "NARWHAL_FENCE_TOKEN="+task.Ref.Token.String() {
					count++
				}
			}
		}
		if count == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d processes are still running", count)
		}
	}
}

// unwritableFilesAndMissingDir checks that a job may leave unwritable files, and that it does not run if the
// attempt's directory is missing.
func unwritableFilesAndMissingDir(t *testing.T, h *harness) {
	needs.Root(t)
	task := h.task(t, "mkdir -p a/b; echo x > a/b/c; chmod 000 a/b/c a/b a; umask 777; echo y > d; echo done")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if err := os.RemoveAll(task.Dir); err != nil { // works because the tests run as root
		t.Error(err)
	}
	task = h.task(t, "true")
	if err := os.RemoveAll(task.Dir); err != nil {
		t.Fatal(err)
	}
	if run, err := h.ex.Start(t.Context(), task); err == nil {
		if o, err := run.Wait(t.Context()); err == nil {
			t.Errorf("the job ran without its directory: %+v", o)
		}
	}
}

func taskWithoutSpecIsRejected(t *testing.T, h *harness) {
	task := h.task(t, "true")
	task.Work.Spec = nil
	if _, err := h.ex.Start(t.Context(), task); err == nil {
		t.Error("Start accepted a task without a spec")
	}
}

// dependenciesAndResourceLimits checks that a missing dependency is a config error. A job passes if its dependencies
// are present, even if it requests resources outside the host's range.
func dependenciesAndResourceLimits(t *testing.T, h *harness) {
	task := h.task(t, "echo not reached")
	task.Work.Spec.Steps[0].Dependencies = []string{"sh", "no-such-package"}
	o := h.run(t, task)
	expect(t, o, fsm.Errored, fsm.CauseConfig, "no-such-package")
	want := "installs packages only in containers"
	if h.docker != nil {
		want = "image " + busybox + " has no supported package manager"
	}
	if !strings.Contains(o.Message, want) || stepOutput(t, task) != "" {
		t.Errorf("message = %q, output = %q", o.Message, stepOutput(t, task))
	}
	task = h.task(t, "echo there")
	task.Work.Spec.Steps[0].Dependencies = []string{"sh", "cat"}
	task.Work.Spec.Resources = pipeline.Resources{CPU: 1_000_000, Memory: 1} // clamped to the host's range
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

// parallelSteps would deadlock if its middle steps ran sequentially.
func parallelSteps(t *testing.T, h *harness) {
	task := h.task(t, "echo begun", "touch a; until [ -e b ]; do sleep 0.02; done", "touch b; until [ -e a ]; do sleep 0.02; done", "ls")
	for i := range 2 {
		task.Work.Spec.Steps[1+i].Parallel = true
		task.Work.Spec.Steps[1+i].Needs = []int{0}
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "begun\na\nb\n" {
		t.Errorf("output = %q", got)
	}
}

func stepConditions(t *testing.T, h *harness) {
	commands := []string{"echo one; exit 3", "echo two", "echo broken", "echo always"}
	task := h.task(t, commands...)
	steps := task.Work.Spec.Steps
	steps[2].When.On, steps[3].When.On = pipeline.OnFailure, pipeline.Always
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseFailure, `step s0: "echo one; exit 3" exited with code 3`)
	if got := stepOutput(t, task); got != "one\nbroken\nalways\n" || len(o.Steps) != 4 || o.Steps[1].Status != fsm.Skipped {
		t.Errorf("output = %q, steps = %+v", got, o.Steps)
	}
	commands[0] = "echo one"
	task = h.task(t, commands...)
	task.Work.Spec.Steps[2].When.On, task.Work.Spec.Steps[3].When.On = pipeline.OnFailure, pipeline.Always
	task.Work.Spec.Steps[1].Skip = "its when condition does not match"
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "one\nalways\n" {
		t.Errorf("output = %q", got)
	}
}

func stepIsRetried(t *testing.T, h *harness) {
	task := h.task(t, "echo x >> tries; [ $(wc -l < tries) -ge 3 ]", "cat tries")
	task.Work.Spec.Steps[0].Retry = &pipeline.Retry{Max: 2, When: []pipeline.Class{pipeline.ClassFailure}}
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	if o.Steps[0].Tries != 3 {
		t.Errorf("steps = %+v, want 3 tries", o.Steps)
	}
}

// bashShell checks that "shell: bash" enables pipefail, and is a config error in an image without bash.
func bashShell(t *testing.T, h *harness) {
	task := h.task(t, "echo not reached")
	task.Work.Spec.Steps[0].Shell = pipeline.ShellBash
	if h.docker == nil { // the host has bash, so check that pipefail works
		task.Work.Spec.Steps[0].Command = []string{"false | true"}
		expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, `"false | true" exited with code 1`)
		return
	}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "image "+busybox+" has no bash in its PATH: install bash")
}

func allowedFailure(t *testing.T, h *harness) {
	task := h.task(t, "exit 3", "echo on")
	task.Work.Spec.Steps[0].AllowFailure = true
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	if stepOutput(t, task) != "on\n" || !o.Steps[0].Allowed || o.Steps[0].ExitCode != 3 {
		t.Errorf("output = %q, steps = %+v", stepOutput(t, task), o.Steps)
	}
}

func secretsAreMasked(t *testing.T, h *harness) {
	task := withSecrets(t, h)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	got := stepOutput(t, task)
	for _, secret := range []string{"s3cr3t-t0k3n", "an other value", "never-given", "forged"} {
		if strings.Contains(got, secret) {
			t.Errorf("%q is in the log:\n%s", secret, got)
		}
	}
	if !strings.Contains(got, "\nnone\n") || !strings.Contains(got, "\nthere\n") || !strings.Contains(got, "\nNARWHAL_JOB="+task.Ref.Job.String()+"\n") {
		t.Errorf("output:\n%s", got)
	}
}

func artifactsAndCaches(t *testing.T, h *harness) {
	task := h.task(t, "mkdir dist; echo one > dist/one; echo '<testsuites/>' > report.xml", "exit 1")
	task.Work.Spec.Artifacts = &pipeline.Artifacts{Paths: []string{"dist/"}, When: pipeline.Always, JUnit: []string{"*.xml"}}
	task.Caches = []executor.Cache{{Name: "cache x", Key: "x", Paths: []string{"dist"}, File: "cache-0"}}
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "")
	listOutDir := func() (list []string) {
		entries, err := os.ReadDir(filepath.Join(task.Dir, executor.OutDir))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if info, err := e.Info(); err != nil || info.Size() == 0 || !info.Mode().IsRegular() {
				t.Errorf("%s: %v, %v", e.Name(), info, err)
			}
			list = append(list, e.Name())
		}
		return list
	}
	if got := listOutDir(); !slices.Equal(got, []string{executor.ArtifactsFile, executor.JUnitFile}) {
		t.Errorf("OutDir contains %v", got)
	}
	artifactsPath := filepath.Join(task.Dir, executor.OutDir, executor.ArtifactsFile)
	next := h.task(t, "cat dist/one")
	next.Restore = []executor.Restore{{Name: "artifacts of test", Archive: "a"}}
	next.Caches = task.Caches
	data, err := os.ReadFile(artifactsPath)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.MkdirAll(filepath.Join(next.Dir, executor.InDir), 0o755), os.WriteFile(filepath.Join(next.Dir, executor.InDir, "a"), data, 0o644)); err != nil {
		t.Fatal(err)
	}
	expect(t, h.run(t, next), fsm.Passed, "", "")
	if got := stepOutput(t, next); got != "one\n" {
		t.Errorf("output = %q", got)
	}
	task = next
	if got := listOutDir(); !slices.Equal(got, []string{"cache-0"}) {
		t.Errorf("OutDir contains %v", got)
	}
}
