package notice

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// The tests in this file use virtual time.

// limitedGitHub replaces the requests of a Notifier. It responds after 100 ms, and rejects those beyond its limit.
type limitedGitHub struct {
	perMinute int

	mu                sync.Mutex
	accepted          []time.Time
	rejected, pending int
	results           map[string]time.Time // by job
}

func (g *limitedGitHub) send(_ context.Context, _ *fsm.NotificationTarget, n *fsm.Notification) fsm.DeliveryResult {
	time.Sleep(100 * time.Millisecond)
	g.mu.Lock()
	defer g.mu.Unlock()

	g.accepted = slices.DeleteFunc(g.accepted, func(at time.Time) bool { return time.Since(at) >= time.Minute })
	if len(g.accepted) >= g.perMinute {
		g.rejected++
		return fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: http.StatusForbidden, Spare: time.Minute}
	}

	g.accepted = append(g.accepted, time.Now())
	if n.Job != nil && n.Job.Status.Terminal() {
		g.results[n.Job.Name] = time.Now()
	} else if n.Job != nil {
		g.pending++
	}
	return delivered
}

const (
	hostedAPI     = "https://api.github.com"
	enterpriseAPI = "https://forge.test/api/v3"
)

// planAtGitHub plans a build with the given number of jobs.
func planAtGitHub(t *testing.T, apiURL string, perMinute, jobs int) (*fixture, *limitedGitHub) {
	fx := newFixture(t)
	fx.setTarget(fsm.NotificationTarget{
		Name: fsm.ForgeTargetName("forge.test"), Kind: fsm.KindGitHub, URL: apiURL, JobStatuses: true,
	}, "token")

	g := &limitedGitHub{perMinute: perMinute, results: make(map[string]time.Time)}
	nt := fx.notifier()
	nt.send = g.send
	fx.start(nt)

	fx.plan(fx.push(simulatedCloneURL, sha), plainJobs(jobs)...)
	return fx, g
}

func TestResultsOfManyShortJobs(t *testing.T) {
	const jobs = 100
	for _, tt := range []struct {
		apiURL    string
		perMinute int
		want      time.Duration // 100 requests need more than a minute if 80 are allowed
	}{
		{hostedAPI, 80, 65 * time.Second},
		{enterpriseAPI, 10_000, 5 * time.Second},
		{enterpriseAPI, 80, 70 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			fx, g := planAtGitHub(t, tt.apiURL, tt.perMinute, jobs)
			for seq := range uint32(jobs) {
				time.Sleep(4 * time.Second / jobs)
				fx.runJob(seq+1, fsm.Passed)
			}

			time.Sleep(10 * time.Minute)
			synctest.Wait()
			var last time.Duration
			for _, at := range g.results {
				last = max(last, at.Sub(start))
			}

			t.Logf("%s with %d a minute: green after %s, with %d pending statuses", tt.apiURL, tt.perMinute, last, g.pending)
			if len(g.results) != jobs || last > tt.want || tt.apiURL == hostedAPI && g.pending+g.rejected > 0 {
				t.Errorf("%d results and %d rejections; want all results within %s", len(g.results), g.rejected, tt.want)
			}
		})
	}
}

func TestLongJobsGetPendingStatuses(t *testing.T) {
	for jobs, limit := range map[int]time.Duration{25: time.Second, 100: 4 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			_, g := planAtGitHub(t, hostedAPI, 80, jobs)
			time.Sleep(limit)
			synctest.Wait()
			if g.pending != jobs || g.rejected > 0 {
				t.Errorf("after %s, %d of %d jobs are pending, and %d requests were rejected", limit, g.pending, jobs, g.rejected)
			}
		})
	}
}

func TestLateFailureDoesNotWaitForOtherResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, g := planAtGitHub(t, hostedAPI, 80, 100)
		for seq := range uint32(99) {
			fx.runJob(seq+1, fsm.Passed)
		}

		time.Sleep(10 * time.Second)
		fx.runJob(100, fsm.Failed)
		time.Sleep(time.Second)
		synctest.Wait()
		if _, ok := g.results["job99"]; !ok || len(g.results) == 100 {
			t.Errorf("GitHub has %d results; the failure is among them: %t", len(g.results), ok)
		}
	})
}
