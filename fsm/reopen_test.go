package fsm

import (
	"strings"
	"testing"
)

const failedBesideHeld = "push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=unit,review;manual\n" +
	"assign 1.1 n1\nfinish 1.1 failed cause=failure"

func (env *scriptEnv) wantRejected(line string, want error) {
	env.t.Helper()
	if out := env.block(line); !strings.HasPrefix(out, "rejected: "+want.Error()) {
		env.t.Errorf("%s: got %q, want %v", line, out, want)
	}
}

func TestOldVersionReopensNoJob(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = sinceOutcomes - 1
	env.mustRun(failedBesideHeld)
	env.wantRejected("push acme/api aaaa retry=1 job=1", ErrUnfinished)
	env.wantRejected("push acme/api aaaa failed=1", ErrUnfinished)
}

func TestReopeningIsLimited(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(failedBesideHeld)
	for i := range maxReopenings {
		env.mustRun("push acme/api aaaa retry=1 job=1 key=%d\nassign 1.1 n1\nfinish 1.1 failed cause=failure", i)
	}
	env.wantRejected("push acme/api aaaa retry=1 job=1", ErrUnfinished)
}
