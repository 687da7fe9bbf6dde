package supervise_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// statuses returns the status of each step, in order. "!" marks an allowed failure.
func statuses(o fsm.Outcome) string {
	var list []string
	for _, s := range o.Steps {
		text := string(s.Status)
		if s.Allowed {
			text += "!"
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}

func TestParallelSteps(t *testing.T) {
	// Each step waits for the other's file, so they would deadlock if they ran sequentially.
	rendezvous := func(me, other string) string {
		return "printf 'half of " + me + "'; touch " + me + "; while [ ! -e " + other + " ]; do sleep 0.01; done; echo ' a line'"
	}
	j := newJob(t, "echo first", rendezvous("a", "b"), rendezvous("b", "a"), "ls a b; echo last")
	j.task.Steps[1].Parallel, j.task.Steps[1].Needs = true, []int{0}
	j.task.Steps[2].Parallel, j.task.Steps[2].Needs = true, []int{0}
	j.task.Timeout = time.Minute
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	got := strings.Split(strings.TrimSpace(j.output()), "\n")
	for _, want := range []string{"1 half of a a line", "2 half of b a line"} {
		whole := slices.Contains(got, want)
		parts := slices.Contains(got, want[:11]) && slices.Contains(got, want[:1]+"  a line") // the line was flushed in two parts
		if !whole && !parts {
			t.Errorf("missing line %q in %q", want, got)
		}
	}
	if got[0] != "0 first" || got[len(got)-1] != "3 last" {
		t.Errorf("output = %q", got)
	}
	if got := statuses(o); got != "passed passed passed passed" {
		t.Errorf("step statuses = %s", got)
	}
}

func TestStepConditionsAfterFailure(t *testing.T) {
	j := newJob(t, "true", "exit 3", "echo not", "echo tell; exit 4", "echo tidy", "echo other", "echo out")
	for i, on := range []pipeline.RunOn{"", "", "", pipeline.OnFailure, pipeline.Always} {
		j.task.Steps[i].On = on
	}
	j.task.Steps[5].Parallel = true
	j.task.Steps[6].Skip, j.task.Steps[6].On = "it isn't Tuesday", pipeline.Always
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 3, `step s1: "exit 3" exited with code 3`)
	if got := statuses(o); got != "passed failed skipped failed passed passed skipped" {
		t.Errorf("step statuses = %s", got)
	}
	if got := sortedLines(j.output()); !slices.Equal(got, []string{"3 tell", "4 tidy", "5 other"}) {
		t.Errorf("output = %q", got)
	}
	if !strings.Contains(j.systemLog(), "step s6 skipped: it isn't Tuesday") {
		t.Errorf("system log = %q", j.systemLog())
	}
	j = newJob(t, "true", "echo not")
	j.task.Steps[1].On = pipeline.OnFailure
	o = j.run(t.Context())
	if expect(t, o, fsm.Passed, "", 0, ""); statuses(o) != "passed skipped" || j.output() != "" {
		t.Errorf("step statuses = %s, output = %q", statuses(o), j.output())
	}
}

// sortedLines returns the lines of text in sorted order, because the output of parallel steps is unordered.
func sortedLines(text string) []string {
	list := strings.Split(strings.TrimSpace(text), "\n")
	slices.Sort(list)
	return list
}

// systemLog returns narwhal's own lines in the job log.
func (j *job) systemLog() string {
	j.t.Helper()
	all, err := joblog.Read(j.log(), 0, 0)
	if err != nil {
		j.t.Fatal(err)
	}
	var b strings.Builder
	for _, l := range all {
		if l.Step < 0 && !l.Command {
			b.WriteString(l.Text + "\n")
		}
	}
	return b.String()
}

func TestAllowedFailures(t *testing.T) {
	j := newJob(t, "exit 5", "echo goes on", "sleep 600", "echo and on")
	j.task.Steps[0].AllowFailure, j.task.Steps[2].AllowFailure = true, true
	j.task.Steps[2].Timeout = 50 * time.Millisecond
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	if got := statuses(o); got != "failed! passed failed! passed" || o.Steps[0].ExitCode != 5 || o.Steps[2].Cause != fsm.CauseTimeout {
		t.Errorf("step statuses = %s: %+v", got, o.Steps)
	}
	// allow_failure does not cover the job's timeout.
	j = newJob(t, "sleep 600")
	j.task.Steps[0].AllowFailure, j.task.Timeout = true, 3*time.Second // long enough for the step to start
	o = j.run(t.Context())
	if expect(t, o, fsm.Failed, fsm.CauseTimeout, 143, "the job timed out"); statuses(o) != "failed" {
		t.Errorf("step statuses = %s, want failed", statuses(o))
	}
}

func TestStepTimeoutIsStepFailure(t *testing.T) {
	j := newJob(t, "sleep 600", "echo tell", "echo not", "echo tidy")
	j.task.Steps[0].Timeout = 50 * time.Millisecond
	j.task.Steps[1].On, j.task.Steps[3].On = pipeline.OnFailure, pipeline.Always
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseTimeout, 143, "step s0: timed out after 50ms")
	if got := j.output(); got != "1 tell\n3 tidy\n" || o.Steps[0].Cause != fsm.CauseTimeout {
		t.Errorf("output = %q, steps = %+v", got, o.Steps)
	}
}

func TestStoppingJobStopsAllSteps(t *testing.T) {
	stops := map[string]func(j *job, cancel context.CancelFunc){
		"timeout": func(j *job, _ context.CancelFunc) { j.task.Timeout = 300 * time.Millisecond },
		"cancel":  func(_ *job, cancel context.CancelFunc) { cancel() },
	}
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "touch a; sleep 600", "touch b; sleep 600", "echo not", "echo neither")
			j.task.Steps[1].Parallel = true
			j.task.Steps[2].On, j.task.Steps[3].On = pipeline.OnFailure, pipeline.Always
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan struct{})
			if name == "timeout" {
				stop(j, cancel)
				close(ended)
			} else {
				go func() {
					defer close(ended)
					awaitFiles(t, filepath.Join(j.dir, "a"), filepath.Join(j.dir, "b"))
					stop(j, cancel)
				}()
			}
			o := j.run(ctx)
			<-ended
			if o.Status == fsm.Passed || j.output() != "" || o.Steps[2].Status != fsm.Skipped || o.Steps[3].Status != fsm.Skipped {
				t.Errorf("outcome = %+v, output = %q; want the later steps skipped", o, j.output())
			}
			if o.Steps[0].Status == fsm.Passed || o.Steps[1].Status == fsm.Passed {
				t.Errorf("a stopped step passed: %s", statuses(o))
			}
		})
	}
}

func awaitFiles(t *testing.T, paths ...string) {
	for deadline := time.Now().Add(2 * time.Minute); ; {
		found := 0
		for _, path := range paths {
			if _, err := os.Stat(path); err == nil {
				found++
			}
		}
		if found == len(paths) {
			return
		}
		if time.Now().After(deadline) {
			t.Errorf("only %d of the files %q exist", found, paths)
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestRetry(t *testing.T) {
	j := newJob(t, "echo try; echo x >> tries; [ $(wc -l < tries) -ge 3 ]", "[ -e once ] || { touch once; sleep 600; }", "exit 9")
	j.task.Steps[0].Retry = &pipeline.Retry{Max: 5, Backoff: time.Millisecond}
	j.task.Steps[1].Retry = &pipeline.Retry{Max: 1, When: []pipeline.Class{pipeline.ClassTimeout}}
	j.task.Steps[1].Timeout = 5 * time.Second // a busy host is slow to start a shell
	j.task.Steps[2].Retry = &pipeline.Retry{Max: 1, ExitCodes: []int{8}}
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 9, `step s2: "exit 9" exited with code 9`)
	if got := statuses(o); got != "passed passed failed" || o.Steps[0].Tries != 3 || o.Steps[1].Tries != 2 || o.Steps[2].Tries != 0 {
		t.Errorf("step statuses = %s: %+v", got, o.Steps)
	}
	if got := j.output(); got != "0 try\n0 try\n0 try\n" {
		t.Errorf("output = %q", got)
	}
	if !strings.Contains(j.systemLog(), "exited with code 1; retrying (try 3 of 6) in 2ms") {
		t.Errorf("system log = %q", j.systemLog())
	}
	j = newJob(t, "exit 1")
	j.task.Steps[0].Retry = &pipeline.Retry{Max: 1, Backoff: time.Hour}
	j.task.Timeout = 50 * time.Millisecond
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseTimeout, 0, "the job timed out")
}

func TestShells(t *testing.T) {
	if _, err := os.Stat("/bin/bash"); err != nil {
		t.Fatalf("this test needs bash: %v", err)
	}
	j := newJob(t, "false | true; echo sh goes on", "echo $BASH; false | true; echo not reached")
	j.task.Steps[1].Shell = pipeline.ShellBash
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 1, "step s1")
	if got := j.output(); !strings.HasPrefix(got, "0 sh goes on\n1 /") || strings.Contains(got, "reached") {
		t.Errorf("output = %q", got)
	}
	j = newJob(t, "true")
	j.task.Env, j.task.Steps[0].Shell = []string{"PATH=" + j.dir}, pipeline.ShellBash
	j.task.Where = "image x"
	if _, err := os.Stat("/bin/bash"); err != nil {
		expect(t, j.run(t.Context()), fsm.Errored, fsm.CauseConfig, 0, "image x has no bash in its PATH: install bash, or remove `shell: bash`")
	}
}

func TestUsage(t *testing.T) {
	var self syscall.Rusage // a step's peak is reported only if it exceeds the supervisor's peak
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		t.Fatal(err)
	}
	burn := fmt.Sprintf("i=0; while [ $i -lt 100000 ]; do i=$((i+1)); done; dd if=/dev/zero of=/dev/null bs=%dK count=1 2>/dev/null", self.Maxrss+200<<10)
	j := newJob(t, "sh -c '"+burn+"'", "true")
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	if s := o.Steps[0]; s.CPUTime < 5*time.Millisecond || s.PeakMemory < 150<<20 || s.CPUTime < o.Steps[1].CPUTime {
		t.Errorf("unexpected step usage: %+v", o.Steps)
	}
	if o.CPUTime != o.Steps[0].CPUTime+o.Steps[1].CPUTime || o.PeakMemory < o.Steps[0].PeakMemory {
		t.Errorf("job totals of %s and %d bytes do not match the steps: %+v", o.CPUTime, o.PeakMemory, o.Steps)
	}
	// The reaper waits for any child, and must attribute the usage to the right step.
	j = newJob(t, "sh -c '"+burn+"'")
	if err := supervise.WriteSpec(j.dir, j.task); err != nil {
		t.Fatal(err)
	}
	j.runMain(nil)
	o, _ = supervise.Outcome(j.records())
	if expect(t, o, fsm.Passed, "", 0, ""); o.Steps[0].CPUTime < 5*time.Millisecond || o.Steps[0].PeakMemory < 150<<20 {
		t.Errorf("unexpected step usage: %+v", o.Steps)
	}
}
