package supervise_test

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestCleanupStepsShareOneTimeLimit(t *testing.T) {
	j := newJob(t, "sleep 600", "sleep 600", "echo late")
	j.task.Timeout, j.task.CleanupTimeout = time.Second, time.Second
	j.task.Steps[1].Cleanup.Timeout, j.task.Steps[2].Cleanup.Timeout = true, true
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseTimeout, 143, "step s0: the job timed out after 1s")
	if o.Steps[1].Cause != fsm.CauseTimeout || o.Steps[2].Status != fsm.Skipped {
		t.Errorf("steps = %+v", o.Steps)
	}
}
