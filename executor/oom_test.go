package executor_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestCauseIsThatOfTheStepThatDecided: that an earlier step was killed for want of
// memory, which may fail or got over it, is not why the job failed.
func TestEarlierOOMIsNotTheJobsCause(t *testing.T) {
	t.Parallel()
	const allocate = "dd if=/dev/zero of=/dev/null bs=200M count=1"
	for name, open := range map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { h := newProcess(t); requireCgroups(t, h); return h },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := open(t)
			task := h.task(t, "sh -c '"+allocate+"'; exit 9", allocate+" || true", "exit 3")
			task.Work.Spec.Resources.Memory = 64 << 20
			task.Work.Spec.Steps[0].AllowFailure = true
			o := h.run(t, task)
			expect(t, o, fsm.Failed, fsm.CauseFailure, `step s2: "exit 3" exited with code 3`)
			if len(o.Steps) != 3 || o.Steps[0].Cause != fsm.CauseOOM || !o.Steps[0].Allowed {
				t.Errorf("steps %+v", o.Steps)
			}
		})
	}
}

// TestSatelliteThatGotOverIt is the same for a step in a container of its own.
func TestEarlierOOMInStepContainer(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "tail /dev/zero || true", "exit 3")
	task.Work.Spec.Resources.Memory = 64 << 20
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, `step s1: "exit 3" exited with code 3`)
}

// TestOneOfTwoStepsIsOutOfMemory: beside a step whose process was killed another fails
// for a reason of its own, at the same time or with what an earlier one has left running.
func TestOOMAttribution(t *testing.T) {
	t.Parallel()
	const (
		untilKilled = "while [ ! -e killed ]; do sleep 0.02; done; "
		allocate    = "dd if=/dev/zero of=/dev/null bs=200M count=1"
	)
	for name, open := range map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { h := newProcess(t); requireCgroups(t, h); return h },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := open(t)
			for what, c := range map[string]struct {
				first, second string
				parallel      bool
				causes        [2]fsm.Cause
				message       string // of the second step
			}{
				"beside":            {allocate + " || { touch killed; exit 137; }", untilKilled + "exit 3", true, [2]fsm.Cause{fsm.CauseOOM, fsm.CauseFailure}, ""},
				"beside, by a tool": {"sh -c 'tail /dev/zero' || { touch killed; exit 2; }", untilKilled + "exit 3", true, [2]fsm.Cause{fsm.CauseOOM, fsm.CauseFailure}, ""},
				"left running": {"(" + allocate + " || true; touch killed) > /dev/null 2>&1 &", untilKilled + "exit 3", false, [2]fsm.Cause{"", fsm.CauseFailure},
					`step s1: "` + untilKilled + `exit 3" exited with code 3` + "; meanwhile a process of the job was killed for going beyond the memory limit of 64 MiB, and whether it was this step's can't be told"},
			} {
				if what == "beside, by a tool" && name == "process" {
					continue // a process starts with the peak of who forked it, which may be more than all of the job's
				}
				task := h.task(t, c.first, c.second)
				task.Work.Spec.Resources.Memory = 64 << 20
				task.Work.Spec.Steps[1].Parallel = c.parallel
				o := h.run(t, task)
				if len(o.Steps) != 2 || o.Steps[0].Cause != c.causes[0] || o.Steps[1].Cause != c.causes[1] || o.Steps[1].ExitCode != 3 {
					t.Errorf("%s: steps %+v, %q", what, o.Steps, o.Message)
				}
				if c.message != "" && o.Message != c.message {
					t.Errorf("%s: %q", what, o.Message)
				}
			}
		})
	}
}
