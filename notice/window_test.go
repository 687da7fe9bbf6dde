package notice

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// The tests in this file use virtual time.

// simulatedForge replaces the requests of a Notifier.
type simulatedForge struct {
	// respond is called with the number of the request, and the number of requests in flight including this one.
	respond func(request, inFlight int) (time.Duration, fsm.DeliveryResult)

	mu                 sync.Mutex
	starts             []time.Time
	inFlight, peak     int
	slots              map[string]int    // requests in flight, by status slot
	newest             map[string]uint64 // the sequence number of the last request, by status slot
	shown              map[string]fsm.Status
	overlapping, stale int
}

var delivered = fsm.DeliveryResult{Fate: fsm.Delivered}

func respondAfter(d time.Duration) func(int, int) (time.Duration, fsm.DeliveryResult) {
	return func(int, int) (time.Duration, fsm.DeliveryResult) { return d, delivered }
}

func (f *simulatedForge) send(_ context.Context, _ *fsm.NotificationTarget, n *fsm.Notification) fsm.DeliveryResult {
	slot := n.StatusSlot()
	f.mu.Lock()
	f.starts = append(f.starts, time.Now())
	f.inFlight++
	f.peak = max(f.peak, f.inFlight)
	f.overlapping += f.slots[slot]
	f.slots[slot]++
	duration, result := f.respond(len(f.starts), f.inFlight)
	f.mu.Unlock()
	time.Sleep(duration)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inFlight--
	f.slots[slot]--
	if n.Seq < f.newest[slot] {
		f.stale++
	}
	f.newest[slot], f.shown[slot] = n.Seq, n.Build.Status
	return result
}

const simulatedCloneURL = "https://forge.test/acme/api.git"

// startSimulatedForge adds a forge and runs a Notifier for it.
func startSimulatedForge(
	t *testing.T, kind fsm.TargetKind, apiURL string, respond func(int, int) (time.Duration, fsm.DeliveryResult),
) (*fixture, *simulatedForge) {
	fx := newFixture(t)
	fx.setTarget(fsm.NotificationTarget{Name: fsm.ForgeTargetName("forge.test"), Kind: kind, URL: apiURL}, "token")
	f := &simulatedForge{
		respond: respond, slots: map[string]int{}, newest: map[string]uint64{}, shown: map[string]fsm.Status{},
	}
	nt := fx.notifier()
	nt.send = f.send
	fx.start(nt)
	return fx, f
}

func (fx *fixture) pushMany(builds int) {
	for i := range builds {
		fx.push(simulatedCloneURL, fmt.Sprintf("%040x", i+1))
	}
}

// Builds arrive at 50 a second for 10 s. Each has three statuses, 150 ms apart, and a request takes 100 ms.
func TestStatusThroughput(t *testing.T) {
	const builds, stepInterval = 500, 150 * time.Millisecond
	for _, tt := range []struct {
		kind   fsm.TargetKind
		apiURL string
		peak   int // 0 if the forge must keep up
	}{
		{fsm.KindGitea, "https://forge.test/api/v1", 0},
		{fsm.KindGitLab, "https://forge.test/api/v4", 0},
		{fsm.KindGitHub, "https://forge.test/api/v3", 0},
		{fsm.KindGitHub, "https://api.github.com", minWindow},
		{fsm.KindGitHub, "https://api.acme.ghe.com", minWindow},
	} {
		synctest.Test(t, func(t *testing.T) {
			fx, f := startSimulatedForge(t, tt.kind, tt.apiURL, respondAfter(100*time.Millisecond))
			var running sync.WaitGroup
			for i := range builds {
				b := fx.push(simulatedCloneURL, fmt.Sprintf("%040x", i+1))
				running.Go(func() {
					time.Sleep(stepInterval)
					fx.assignPlanJob(b)
					time.Sleep(stepInterval)
					fx.finishPlanJob(b, configError)
				})
				time.Sleep(20 * time.Millisecond)
			}
			running.Wait()
			ended := time.Now()
			fx.waitForDelivery()
			lag := time.Since(ended)
			t.Logf("%s: %d requests, up to %d at once, the last result %s late", tt.apiURL, len(f.starts), f.peak, lag)
			if tt.peak == 0 && (len(f.starts) < 3*builds*99/100 || lag > 200*time.Millisecond) { // few were replaced unsent
				t.Errorf("%s did not keep up", tt.apiURL)
			}
			if tt.peak != 0 && f.peak != tt.peak {
				t.Errorf("%s got %d requests at once, want %d", tt.apiURL, f.peak, tt.peak)
			}
			if f.overlapping+f.stale > 0 || len(f.shown) != builds {
				t.Errorf("%d overlapping and %d stale requests for %d statuses", f.overlapping, f.stale, len(f.shown))
			}
			for slot, status := range f.shown {
				if status != fsm.Errored {
					t.Errorf("%q stays %s", slot, status)
				}
			}
		})
	}
}

func TestWindowFollowsTheResponseTime(t *testing.T) {
	for name, tt := range map[string]struct {
		respond  func(request, inFlight int) (time.Duration, fsm.DeliveryResult)
		min, max int
	}{
		"fast": {respondAfter(100 * time.Millisecond), 32, 32},
		"slow": {respondAfter(slowResponse), minWindow, minWindow},
		"one write at a time": {func(_, inFlight int) (time.Duration, fsm.DeliveryResult) {
			return time.Duration(inFlight) * 400 * time.Millisecond, delivered
		}, minWindow, 12}, // 25 would reach postTimeout
	} {
		synctest.Test(t, func(t *testing.T) {
			fx, f := startSimulatedForge(t, fsm.KindGitea, "https://forge.test/api/v1", tt.respond)
			fx.pushMany(100)
			fx.waitForDelivery()
			if f.peak < tt.min || f.peak > tt.max {
				t.Errorf("%s: %d requests at once, want %d to %d", name, f.peak, tt.min, tt.max)
			}
		})
	}
}

func TestLateSuccessKeepsTheRequestedDelay(t *testing.T) {
	const limited, delay = 100, 30 * time.Second
	synctest.Test(t, func(t *testing.T) {
		fx, f := startSimulatedForge(t, fsm.KindGitLab, "https://forge.test/api/v4",
			func(request, _ int) (time.Duration, fsm.DeliveryResult) {
				if request == limited {
					return time.Millisecond, fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Spare: delay}
				}
				return 100 * time.Millisecond, delivered
			})
		fx.pushMany(300)
		fx.waitForDelivery()
		first := 0 // the number of requests that started when the delay ended
		for _, start := range f.starts {
			switch since := start.Sub(f.starts[limited-1]) - time.Millisecond; {
			case since > 0 && since < delay:
				t.Fatalf("a request started %s after the forge asked for %s", since, delay)
			case since == delay:
				first++
			}
		}
		if first != minWindow || len(f.starts) != 301 {
			t.Errorf("%d requests right after the delay and %d in all, want %d and 301", first, len(f.starts), minWindow)
		}
	})
}

func TestStatusesOfOneCommitAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx, f := startSimulatedForge(t, fsm.KindGitea, "https://forge.test/api/v1", respondAfter(100*time.Millisecond))
		fx.must(fsm.Command{SetJobStatuses: &fsm.SetJobStatuses{Name: firstTarget(fx.State()).Name, On: true}})
		fx.plan(fx.push(simulatedCloneURL, sha), plainJobs(50)...)
		fx.waitForDelivery()
		if f.peak != maxPerCommit || len(f.shown) != 51 {
			t.Errorf("%d statuses, up to %d at once; want 51 and %d", len(f.shown), f.peak, maxPerCommit)
		}
	})
}
