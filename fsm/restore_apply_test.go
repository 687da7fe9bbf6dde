package fsm

import (
	"fmt"
	"testing"
)

// TestInterruptionOfReleasedState covers the states of the releases, which have no Build.Interrupted.
func TestInterruptionOfReleasedState(t *testing.T) {
	for _, version := range []uint{5, 10} {
		for name, tc := range map[string]struct {
			script string
			want   Status
		}{
			"restored by this release":   {"snapshot\nraise\nepoch to=2", Held},
			"restored before an upgrade": {"epoch to=2\nsnapshot\nraise\nepoch to=2", Queued},
		} {
			t.Run(fmt.Sprintf("version %d %s", version, name), func(t *testing.T) {
				env := &scriptEnv{t: t, state: New()}
				env.block(fmt.Sprintf(`raise to=%d
					node n1
					push acme/api aaaa
					assign 1.0 n1
					finish 1.0 passed jobs=test,ship;manual
					approve 1.2`, version))
				env.block(tc.script)
				for id, want := range map[string]Status{"1.1": Queued, "1.2": tc.want} {
					if j, _ := env.state.Job(env.job(id)); j.Status != want {
						t.Errorf("job %s is %s, want %s", id, j.Status, want)
					}
				}
			})
		}
	}
}
