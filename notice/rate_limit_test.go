package notice

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func newAppFixture(t *testing.T) *fixture {
	fx := newFixture(t)
	fx.setTarget(fsm.NotificationTarget{
		Name: fsm.ForgeTargetName("forge.test"), Kind: fsm.KindGitHub, URL: "https://api.github.com", JobStatuses: true,
		Connection: &fsm.ForgeConnection{WebURL: "https://forge.test", AppID: 7},
	}, "key")
	return fx
}

// pushTo adds a build of a new commit to a repository of an account.
func (fx *fixture) pushTo(account string) fsm.BuildID {
	return fx.push("https://forge.test/"+account+"/api.git", fmt.Sprintf("%040x", fx.State().BuildCount()+1))
}

// settleDue gives result to each notification that becomes due, and returns them as BUILD or BUILD/JOB.
func (fx *fixture) settleDue(nt *Notifier, result fsm.DeliveryResult) (sent []string) {
	for {
		s, due, _ := nt.claimDue()
		if len(due) == 0 {
			return sent
		}

		for _, n := range due {
			name := fmt.Sprint(n.Build.ID)
			if n.Job != nil {
				name += "/" + n.Job.Name
			}
			sent = append(sent, name)

			nt.record(fx.t.Context(), n, fsm.RecordDelivery{Answer: result})
			nt.release(laneOf(firstTarget(s), n))
		}
	}
}

// wantSent compares the notifications that a new leader delivers now.
func (fx *fixture) wantSent(want string) {
	fx.t.Helper()
	if got := strings.Join(fx.settleDue(fx.notifier(), delivered), " "); got != want {
		fx.t.Errorf("sent %q, want %q", got, want)
	}
}

func TestRateLimitAppliesToOneInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reset = 50 * time.Minute
		fx := newAppFixture(t)
		fx.plan(fx.pushTo("acme"), plainJobs(1)...)
		fx.settleDue(fx.notifier(), fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: http.StatusForbidden, Spare: reset})

		fx.pushTo("Acme")
		fx.plan(fx.pushTo("other"), plainJobs(1)...)
		fx.wantSent("3 3/job0")
		if _, next := Due(fx.State(), nil, time.Now()); next != reset {
			t.Errorf("the next notification is due in %s, want %s", next, reset)
		}

		time.Sleep(reset)
		fx.wantSent("1 2")
		time.Sleep(rateLimitPeriod)
		fx.wantSent("1/job0")
		if limits := firstTarget(fx.State()).RateLimits; limits != nil {
			t.Errorf("the state still has %v", limits)
		}
	})
}

func TestDelayOfAnOutageAppliesToAllInstallations(t *testing.T) {
	fx := newAppFixture(t)
	fx.pushTo("acme")
	down := fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: http.StatusServiceUnavailable, Spare: 30 * time.Minute}
	fx.settleDue(fx.notifier(), down)

	fx.pushTo("other")
	fx.wantSent("")
}

func TestEachInstallationIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newAppFixture(t)
		for range minWindow {
			fx.plan(fx.pushTo("acme"), plainJobs(12)...)
		}
		fx.plan(fx.pushTo("other"), plainJobs(1)...)

		time.Sleep(pendingDelay)
		sent := fx.settleDue(fx.notifier(), delivered)
		if len(sent) != pendingLimit+2 || !slices.Contains(sent, "5/job0") {
			t.Errorf("sent %v", sent)
		}
	})
}

func TestFailuresAreSentFirst(t *testing.T) {
	fx := newAppFixture(t)
	fx.plan(fx.pushTo("acme"), plainJobs(1)...)
	fx.runJob(1, fsm.Passed)
	fx.plan(fx.pushTo("acme"), plainJobs(3)...)
	fx.runJob(1, fsm.Passed)
	fx.runJob(2, fsm.Failed)
	fx.assignPlanJob(fx.pushTo("acme"))
	fx.finishPlanJob(3, configError)

	fx.wantSent("3 2/job1 1 2 1/job0 2/job0 2/job2")
}

// After a rename, the statuses for both paths reach one repository.
func TestFailureFollowsAnOlderStatusOfItsCommit(t *testing.T) {
	fx := newAppFixture(t)
	old := fsm.Commit{
		Repo: "acme/old", CloneURL: "https://forge.test/acme/old.git", SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush,
	}
	fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: old.Key(), Commit: old}})
	fx.assignPlanJob(fx.push(simulatedCloneURL, sha))
	fx.finishPlanJob(2, configError)

	fx.wantSent("1 2")
}

func TestStatusesContinueSoonAfterAnOutage(t *testing.T) {
	for outage, limit := range map[time.Duration]time.Duration{
		5 * time.Minute: 15 * time.Second, 30 * time.Minute: 15 * time.Second, 2 * time.Hour: fsm.MaxBackoff,
	} {
		synctest.Test(t, func(t *testing.T) {
			end := time.Now().Add(outage)
			respond := func(int, int) (time.Duration, fsm.DeliveryResult) {
				if time.Now().Before(end) {
					return time.Millisecond, fsm.DeliveryResult{Fate: fsm.DeliveryFailed}
				}
				return time.Millisecond, delivered
			}
			fx, f := startSimulatedForge(t, fsm.KindGitea, "https://forge.test/api/v1", respond)
			fx.pushMany(3)

			time.Sleep(outage + limit)
			synctest.Wait()
			if waiting := firstTarget(fx.State()).Waiting; waiting > 0 || len(f.starts) > 250 {
				t.Errorf("%s after an outage of %s: %d statuses wait, after %d requests", limit, outage, waiting, len(f.starts))
			}
		})
	}
}
