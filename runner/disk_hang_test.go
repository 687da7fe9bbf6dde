package runner

import (
	"context"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// The probe timeout is 15 s, and each probe starts 5 s after the previous one returned.
func TestHangDetector(t *testing.T) {
	for name, c := range map[string]struct {
		idle      bool
		durations []time.Duration // duration of each probe in seconds; later probes are instant
		err       error
		from, to  int // interval, in seconds, in which the disk counts as hung
	}{
		"slow":            {durations: []time.Duration{14, 14, 14}},
		"full":            {err: syscall.ENOSPC},
		"idle":            {idle: true, durations: []time.Duration{60}},
		"hanging":         {durations: []time.Duration{60}, from: 20, to: 65},
		"repeatedly late": {durations: []time.Duration{20, 20, 20, 3}, from: 20, to: 68},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &hangDetector{timeout: 15 * time.Second, notify: func(bool) {},
					enabled: func() bool { return !c.idle }, log: slog.New(slog.DiscardHandler)}
				h.probe = func() error {
					if len(c.durations) > 0 {
						time.Sleep(c.durations[0] * time.Second)
						c.durations = c.durations[1:]
					}
					return c.err
				}
				ctx, cancel := context.WithCancel(t.Context())
				var watching sync.WaitGroup
				defer watching.Wait()
				defer cancel()
				watching.Go(func() { _ = h.run(ctx) })
				for second := range 100 {
					synctest.Wait()
					if got, want := h.hanging() != nil, second >= c.from && second < c.to; got != want {
						t.Fatalf("after %d s: hung = %v, want %v", second, got, want)
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// A node with a hung disk stops its heartbeats only if other nodes could run its job. A single node would lose the
// attempt for no benefit.
func TestHungDiskStopsHeartbeats(t *testing.T) {
	for name, others := range map[string]bool{"with other nodes": true, "alone": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, unblock := context.WithCancel(t.Context())
				defer unblock()
				n := newTestNode(t)
				n.adjust = func(c *Config) { c.Others = func() bool { return others } }
				n.probe = func() error { <-disk.Done(); return nil }
				n.start()
				a := ref(1, 1, 7)
				n.leader.assign(job(a))
				n.exec.awaitRun(t, a)
				contactWithin := func(d time.Duration) (contact bool) {
					n.leader.update(func() { n.leader.beats, n.leader.hellos = 0, nil })
					time.Sleep(d)
					n.leader.check(func() { contact = n.leader.beats > 0 || len(n.leader.hellos) > 0 })
					return contact
				}
				time.Sleep(30 * time.Second) // detection takes 20 s
				if contact := contactWithin(time.Minute); contact == others {
					t.Errorf("node contacted the leader = %v, want %v", contact, !others)
				}
				unblock()
				if !contactWithin(10 * time.Second) {
					t.Error("heartbeats did not resume after the disk recovered")
				}
				n.shutdown()
			})
		})
	}
}
