package executor_test

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// asAnother is a step that changes its user, as su-exec and gosu do.
func asAnother(script string) string {
	return `echo other:x:1000:1000::/:/bin/sh > /etc/passwd; exec su other -c "` + script + `"`
}

// TestAnotherUserIsStopped: root's right to signal others is a capability of its own.
func TestAnotherUserIsStopped(t *testing.T) {
	t.Parallel()
	k := newDocker(t)
	task := k.task(t, asAnother("id -u; exec sleep 600"))
	task.Work.Spec.Steps[0].Timeout = 5 * time.Second // it has spoken by then, on a busy machine too
	expect(t, k.run(t, task), fsm.Failed, fsm.CauseTimeout, "step s0: it took longer than its timeout of 5s")
	if got := printed(t, task); got != "1000\n" {
		t.Errorf("printed %q", got)
	}
	task = k.task(t, asAnother("trap 'echo tidied; exit 5' TERM; sh -c 'echo up; exec sleep 600' & wait"))
	run := k.start(t, task)
	until(t, task, "up")
	stop(t, run, time.Minute)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
	if got := printed(t, task); got != "up\ntidied\n" {
		t.Errorf("printed %q", got)
	}
}
