package fsm

import (
	"fmt"
	"testing"
	"time"
)

func TestWaitingForksAreLimited(t *testing.T) {
	for name, test := range map[string]struct {
		limit       int
		pullRequest func(push int) int
	}{
		"pull request": {maxUnapprovedPerRef, func(int) int { return 7 }},
		"repository":   {maxUnapprovedPerRepo, func(push int) int { return push }},
	} {
		t.Run(name, func(t *testing.T) {
			env := &scriptEnv{t: t, state: newCurrentState(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
			script := "forks acme/** approve\npush acme/web aaaa pr=7 fork=1"
			for push := range test.limit + 2 {
				script += fmt.Sprintf("\n+push acme/api %04x pr=%d fork=1", push+1, test.pullRequest(push))
			}
			env.block(script)
			for b := range env.state.Builds(0) {
				expired := b.ID == 2 || b.ID == 3
				if b.AwaitsForkApproval() == expired || expired && b.Cause != CauseRejected {
					t.Errorf("build %d is %s (%s); want only builds 2 and 3 to be rejected", b.ID, b.Status, b.Cause)
				}
			}
		})
	}
}
