package executor_test

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// asOtherUser returns a command that runs script as another user, as su-exec and gosu do.
func asOtherUser(script string) string {
	return `echo other:x:1000:1000::/:/bin/sh > /etc/passwd; exec su other -c "` + script + `"`
}

// TestStepOfAnotherUserIsStopped checks that the supervisor has CAP_KILL, which root needs to signal other users'
// processes.
func TestStepOfAnotherUserIsStopped(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, asOtherUser("id -u; exec sleep 600"))
	task.Work.Spec.Steps[0].Timeout = 5 * time.Second // long enough to print on a busy host
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseTimeout, "step s0: timed out after 5s")
	if got := stepOutput(t, task); got != "1000\n" {
		t.Errorf("output = %q", got)
	}
	task = h.task(t, asOtherUser("trap 'echo tidied; exit 5' TERM; sh -c 'echo up; exec sleep 600' & wait"))
	run := h.start(t, task)
	waitForLine(t, task, "up")
	stop(t, run, time.Minute)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
	if got := stepOutput(t, task); got != "up\ntidied\n" {
		t.Errorf("output = %q", got)
	}
}
