package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// checkTime checks that no earlier clock holds the state's time or a schedule in the future.
func (c *check) checkTime(before, s *fsm.State, commands []fsm.Command) {
	if s.Version() < stateversion.SafeDefaults || len(commands) == 0 {
		return
	}

	if from := before.Now(); from.Sub(s.Now()) > 3*time.Hour {
		if actual := startTime().Add(c.w.now); from.Sub(actual) > 3*time.Hour {
			from = actual // the runs after the correction must start
		}
		c.setBackFrom = slices.MaxFunc([]time.Time{c.setBackFrom, from, s.Now()}, time.Time.Compare)
	}

	at := commands[len(commands)-1].At
	if s.Now().Sub(at).Abs() > time.Minute {
		c.w.fail("index %d: the state's time is %s, but the leader's is %s", s.Index(), s.Now(), at)
	}

	for sc := range s.Schedules() {
		if sc.Last.Sub(at) > 24*time.Hour {
			c.w.fail("index %d: at %s, the schedule of %s is stopped until %s", s.Index(), at, sc.Repo, sc.Last)
		}
	}
}
