package fsm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	oneYear      = 8760 * time.Hour
	clockForward = "\npass 8760h\n"
	clockBack    = "\npass -8760h\n"
)

// stamp applies a command at the script's time.
func (env *scriptEnv) stamp(c Command) {
	c.At = env.at
	env.apply([]Command{c})
}

func TestLaterResultCountsAfterTheClockWentBack(t *testing.T) {
	for first, second := range map[Status]Status{Passed: Failed, Failed: Passed} {
		env := newForgeEnv(t, "PUSH"+planned(1, "unit")+ran("1.1", first)+
			clockBack+"PUSH retry=1"+planned(2, "unit")+ran("2.1", second))

		if got := env.lastStatuses()[""]; got != second {
			t.Errorf("%s, then %s: the status is %s", first, second, got)
		}
	}

	env := newForgeEnv(t, "PUSH"+planned(1, "lint")+ran("1.1", Failed)+
		clockBack+"PUSH retry=1"+planned(2, "unit")+ran("2.1", Passed))
	if got := env.lastStatuses()[""]; got != Passed {
		t.Errorf("a retry without the failed job: the status is %s", got)
	}
}

func TestUpgradeEndsATimeInTheFuture(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	pool := newPoolEnv(t)
	pool.State, _ = Apply(pool.State, pool.Index()+1, 1, []Command{{At: now.Add(oneYear), AckEvents: &AckEvents{}}})
	pool.join("first")

	old, _ := Apply(pool.State, pool.Index()+1, 1, []Command{{At: now, AckEvents: &AckEvents{}}})
	upgrade := Command{At: now, RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}}
	s, _ := Apply(old, old.Index()+1, 1, []Command{upgrade})

	for state, want := range map[*State]time.Time{old: now.Add(oneYear), s: now} {
		got := []time.Time{state.Now(), state.Pools()[0].Machines[0].RequestedAt}
		for n := range state.Nodes() {
			if n.Worker != nil {
				got = append(got, n.Worker.IdleSince)
			}
		}

		if !slices.EqualFunc(got, []time.Time{want, want, want}, time.Time.Equal) {
			t.Errorf("version %d: the times of the state, the machine and its worker are %v", state.Version(), got)
		}
	}
}

func TestNothingIsDeletedJustAfterAJump(t *testing.T) {
	for unsettled, wantKept := range map[time.Duration]bool{oneYear: true, 0: false} {
		env := newForgeEnv(t, "grant first reader for=48h\nPUSH"+planned(1, "deploy;manual")+clockForward)
		for _, line := range []string{"grant second reader", "push acme/web bbbb"} {
			c := env.command(strings.Fields(line))
			c.Unsettled = unsettled
			env.stamp(c)
		}

		_, hasToken := env.state.apiTokens.Get(tokenDigest("first"))
		j, _ := env.state.Job(JobID{Build: 1, Seq: 1})
		if hasToken != wantKept || (j.Status == Held) != wantKept {
			t.Errorf("%s unsettled: token kept: %t; the manual job is %s", unsettled, hasToken, j.Status)
		}
	}
}

func TestSchedulesAndCachesFollowACorrectedClock(t *testing.T) {
	env := newForgeEnv(t, clockForward+"PUSH"+planned(1, "unit cron=daily")+
		"save acme/api repo mod-1 first\nsave acme/api repo mod-2 second"+clockBack+"fire acme/api main daily 04:00:00")
	if _, ok := env.state.Build(2); !ok {
		t.Error("the schedule started no build")
	}

	const lookup = "cache? acme/api repo mod-0 mod-"
	if got := env.block(lookup); !strings.Contains(got, "mod-2") {
		t.Errorf("the newest cache is %s", got)
	}

	env.block("save acme/api repo mod-3 third")
	if got := env.block(lookup); !strings.Contains(got, "mod-3") {
		t.Errorf("after another save, the newest cache is %s", got)
	}
}

func TestClockBehindShortensNoLifetime(t *testing.T) {
	env := newForgeEnv(t, clockBack+"PUSH"+planned(1, "unit,deploy;manual cron=daily")+"assign 1.1 n1")
	finish := env.command(strings.Fields("finish 1.1 passed"))
	finish.FinishAttempt.Outcome.Artifacts = env.parseArtifacts("out/-1000h") // the node's clock is wrong too
	finish.FinishAttempt.Outcome.Artifacts.ExpireIn = time.Hour
	env.stamp(finish)

	env.block("snapshot" + clockForward + "fire acme/api main daily 02:00:00\npush acme/web bbbb")

	unit, _ := env.state.Job(JobID{Build: 1, Seq: 1})
	if left := unit.Attempts[0].Artifacts.ExpireAt.Sub(env.at); left != time.Hour {
		t.Errorf("the artifacts expire in %s", left)
	}
	if deploy, _ := env.state.Job(JobID{Build: 1, Seq: 2}); deploy.Status != Held {
		t.Errorf("the manual job is %s", deploy.Status)
	}
	if env.state.BuildCount() != 2 {
		t.Error("the schedule fired for a time before it existed")
	}
}
