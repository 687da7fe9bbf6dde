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

// TestHangWatch has a disk that may take 15 s, and is asked 5 s after it has answered.
func TestHangWatch(t *testing.T) {
	for name, c := range map[string]struct {
		idle     bool
		takes    []time.Duration // in seconds, for each probe; no time for those after them
		err      error
		from, to int // the seconds in which it hangs
	}{
		"slow":            {takes: []time.Duration{14, 14, 14}},
		"full":            {err: syscall.ENOSPC},
		"idle":            {idle: true, takes: []time.Duration{60}},
		"hanging":         {takes: []time.Duration{60}, from: 20, to: 65},
		"late, each time": {takes: []time.Duration{20, 20, 20, 3}, from: 20, to: 68},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &hangWatch{after: 15 * time.Second, tell: func(bool) {}, matters: func() bool { return !c.idle }, log: slog.New(slog.DiscardHandler)}
				h.probe = func() error {
					if len(c.takes) > 0 {
						time.Sleep(c.takes[0] * time.Second)
						c.takes = c.takes[1:]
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
						t.Fatalf("after %d s it hangs: %v, want %v", second, got, want)
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}
