package supervise_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// inBothContainers runs a test twice: with the job's first step in the supervisor's container, and in a step
// container.
func inBothContainers(t *testing.T, test func(t *testing.T, j *job)) {
	t.Run("local", func(t *testing.T) { test(t, newJob(t, "")) })
	t.Run("step container", func(t *testing.T) {
		j := newJob(t, "")
		child := j.startStepContainer()
		j.task.Steps[0].Satellite = "sat"
		test(t, j)
		expectCleanExit(t, child)
	})
}

func (j *job) logLines() (texts []string) {
	j.t.Helper()
	lines, err := joblog.Read(j.log(), 0, 0)
	if err != nil {
		j.t.Fatal(err)
	}
	for _, l := range lines {
		texts = append(texts, l.Text)
	}
	return texts
}

func TestFailedCommandIsNamed(t *testing.T) {
	inBothContainers(t, func(t *testing.T, j *job) {
		j.task.Steps[0].Command = []string{"cd /; export A=a", "echo $A$PWD", "test -f missing && echo b", "echo c"}
		expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 1, `step s0: "test -f missing && echo b" exited with code 1`)
		want := []string{"step s0 (1 of 1)", "$ cd /; export A=a", "$ echo $A$PWD", "a/", "$ test -f missing && echo b"}
		if got := j.logLines(); !slices.Equal(got, want) {
			t.Errorf("log %q, want %q", got, want)
		}
	})
}

func TestCommandIsMaskedBeforeItIsShortened(t *testing.T) {
	inBothContainers(t, func(t *testing.T, j *job) {
		secret := strings.Repeat("hunter22", 10)
		j.task.SecretValues = map[string]string{"TOKEN": secret}
		step := &j.task.Steps[0]
		step.Name, step.Secrets, step.Command = "step-1", []string{"TOKEN"}, []string{"false " + secret}
		o := j.run(t.Context())
		if o.Message != `"false ***" exited with code 1` || o.Steps[0].Name != "step-1" || o.Steps[0].Title != "false ***" {
			t.Errorf("message %q, step %+v", o.Message, o.Steps[0])
		}
		if got, want := j.logLines(), []string{`step "false ***" (step-1, 1 of 1)`, "$ false ***"}; !slices.Equal(got, want) {
			t.Errorf("log %q, want %q", got, want)
		}
	})
}

func TestPausedLineIsVisibleAndWhole(t *testing.T) {
	inBothContainers(t, func(t *testing.T, j *job) {
		j.task.Steps[0].Command = []string{"printf 'test ... '; until test -e seen; do sleep 0.01; done; echo ok"}
		ctx, cancel := context.WithCancel(t.Context())
		var following sync.WaitGroup
		following.Go(func() {
			j.waitForLine(ctx, "test ... ")
			if err := os.WriteFile(filepath.Join(j.dir, "seen"), nil, 0o644); err != nil {
				t.Error(err)
			}
		})
		expect(t, j.run(ctx), fsm.Passed, "", 0, "")
		cancel()
		following.Wait()
		if got := j.output(); got != "0 test ... ok\n" {
			t.Errorf("output = %q", got)
		}
	})
}

func TestPreludeIsNotEchoed(t *testing.T) {
	j := newJob(t, "echo $A")
	j.task.Prelude = "A=a; "
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	if got, want := j.logLines(), []string{"step s0 (1 of 1)", "$ echo $A", "a"}; !slices.Equal(got, want) {
		t.Errorf("log %q, want %q", got, want)
	}
}

func TestFailedScriptIsNotBlamedOnItsFirstLine(t *testing.T) {
	j := newJob(t, "# build\necho one\nexit 3\n")
	want := `step s0: script starting with "echo one" exited with code 3`
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 3, want)
}
