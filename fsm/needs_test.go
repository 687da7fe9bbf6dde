package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (env *scriptEnv) wantStatuses(want map[string]Status) {
	env.t.Helper()
	for id, status := range want {
		if j, _ := env.state.Job(env.job(id)); j.Status != status {
			env.t.Errorf("%s; want %s", jobLine(j), status)
		}
	}
}

// State version 10 ignores the dependencies of a skipped job. After the upgrade, a job that it has held too early
// cannot be approved.
func TestUpgradeAppliesInheritedNeeds(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = stateversion.Outcomes - 1
	env.mustRun("push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=test,lint,m:test;skip=tag,n:lint;skip=tag," +
		"deploy:m;optional=m;manual,docs:n;optional=n;manual\nassign 1.1 n1\nfinish 1.1 failed cause=failure")
	env.wantStatuses(map[string]Status{"1.5": Held, "1.6": Held})
	env.mustRun("raise")
	env.wantStatuses(map[string]Status{"1.5": Canceled, "1.6": Blocked})
	env.mustRun("assign 1.2 n1\nfinish 1.2 passed")
	env.wantStatuses(map[string]Status{"1.6": Held})
}
