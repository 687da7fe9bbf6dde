package runner

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

func withProbe(n *testNode, probe func() error) {
	n.adjust = func(c *Config) { c.Probe = func(context.Context) error { return probe() } }
}

func TestBrokenHostRefusesJobsUntilItsProbePasses(t *testing.T) {
	for _, fault := range []string{"error", "hang", "directory"} {
		synctest.Test(t, func(t *testing.T) {
			var broken atomic.Bool
			n := newTestNode(t)
			withProbe(n, func() error {
				for broken.Load() && fault == "hang" {
					time.Sleep(time.Second)
				}
				if broken.Load() && fault == "error" {
					return errors.New("git does not work")
				}
				return nil
			})
			n.start()

			for _, want := range []bool{true, false} {
				broken.Store(want)
				if fault == "directory" {
					replaceWithFile(t, filepath.Join(n.dir, "attempts"), want)
				}

				time.Sleep(30 * time.Second)
				n.leader.check(func() {
					if load := n.leader.load; (load.Problem != "") != want || load.DiskFull != want {
						t.Errorf("%s: broken = %t, but the heartbeat has %+v", fault, want, load)
					}
				})
			}
			n.shutdown()
		})
	}
}

// A probe writes to the data directory, so a check must not end before it. Only one that hangs is left behind.
func TestCanceledCheckWaitsForItsProbe(t *testing.T) {
	for duration, wantEnded := range map[time.Duration]bool{100 * time.Millisecond: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			var ended atomic.Bool
			ctx, cancel := context.WithCancel(t.Context())
			h := &healthMonitor{probe: func(context.Context) error {
				cancel()
				time.Sleep(duration)
				ended.Store(true)
				return nil
			}}

			h.check(ctx)
			if ended.Load() != wantEnded {
				t.Errorf("a probe of %s has ended: %t, want %t", duration, ended.Load(), wantEnded)
			}
			time.Sleep(2 * duration)
		})
	}
}

// replaceWithFile deletes path, and may create a file there.
func replaceWithFile(t *testing.T, path string, create bool) {
	err := os.RemoveAll(path)
	if err == nil && create {
		err = os.WriteFile(path, nil, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

type refusedFetch struct{ error }

func (refusedFetch) Permanent() bool { return true }

func TestFailedStartsAreClassified(t *testing.T) {
	down := errors.New("Connection refused")

	for _, c := range []struct {
		fetch, probe error
		want         failedstart.Kind
	}{
		{down, nil, failedstart.Remote},
		{down, errors.New("git does not work"), failedstart.Host},
		{errors.New("bad object"), nil, failedstart.Unknown},
		{refusedFetch{errors.New("authentication failed")}, nil, ""},
	} {
		n, a := newTestNode(t), ref(1, 1, 7)
		withProbe(n, func() error { return c.probe })
		n.checkout.ensure = func(context.Context) error { return c.fetch }
		n.start()
		n.leader.assign(job(a))

		if o := n.leader.awaitOutcome(t, a); o.FailedStart != c.want {
			t.Errorf("%v, %v: FailedStart = %q, want %q", c.fetch, c.probe, o.FailedStart, c.want)
		}
		n.shutdown()
	}
}

// A job can write the outcome in its journal.
func TestStartedJobCannotClaimFailedStart(t *testing.T) {
	n, a := newTestNode(t), ref(1, 1, 7)
	withProbe(n, func() error { return nil })
	n.start()
	n.leader.assign(job(a))

	n.exec.awaitRun(t, a)
	n.exec.exit(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseEngine, FailedStart: failedstart.Unknown})

	if o := n.leader.awaitOutcome(t, a); o.FailedStart != "" {
		t.Errorf("FailedStart = %q", o.FailedStart)
	}
	n.shutdown()
}

func TestHungFetchDoesNotHoldItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a := newTestNode(t), ref(1, 1, 7)
		n.checkout.ensure = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		n.adjust = func(c *Config) { c.Probe = n.checkout.ensure }
		n.start()
		n.leader.assign(job(a))

		time.Sleep(30 * time.Second)
		if o := n.leader.awaitOutcome(t, a); o.FailedStart != failedstart.Host {
			t.Errorf("outcome = %+v", o)
		}
		n.shutdown()
	})
}

func TestFailureOnBrokenDiskIsNotTheCommits(t *testing.T) {
	n, a := newTestNode(t), ref(1, 1, 7)
	withProbe(n, func() error { return nil })
	n.start()
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)

	replaceWithFile(t, filepath.Join(n.dir, "attempts"), true)
	n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})

	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost {
		t.Errorf("outcome = %+v", o)
	}
	n.shutdown()
}
