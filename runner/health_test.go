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
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/supervise"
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

func TestFailureOnFullDisk(t *testing.T) {
	const size = 100 << 20
	for name, test := range map[string]struct {
		usage diskusage.Usage
		own   int // bytes in the job's workspace
		want  fsm.Cause
	}{
		"no space":          {diskusage.Usage{Size: size, Used: size}, 0, fsm.CauseNodeLost},
		"no inodes":         {diskusage.Usage{Size: size, Used: size / 2, Inodes: 1000, InodesUsed: 1000}, 0, fsm.CauseNodeLost},
		"some space":        {diskusage.Usage{Size: size, Used: size / 100 * 98}, 0, fsm.CauseFailure},
		"filled by the job": {diskusage.Usage{Size: 1 << 20, Used: 1 << 20}, 900 << 10, fsm.CauseFailure},
	} {
		t.Run(name, func(t *testing.T) {
			n, a := newTestNode(t), ref(1, 1, 7)
			withProbe(n, func() error { return nil })
			n.start()
			n.r.disk.measure = func(string) (diskusage.Usage, error) { return test.usage, nil }
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)

			if err := os.WriteFile(filepath.Join(n.r.workspace(a), "big"), make([]byte, test.own), 0o600); err != nil {
				t.Fatal(err)
			}
			n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})

			if o := n.leader.awaitOutcome(t, a); o.Cause != test.want {
				t.Errorf("outcome = %+v, want the cause %s", o, test.want)
			}
			n.shutdown()
		})
	}
}

// Otherwise the leader gives the job to the same host at once, and the second failure ends it.
func TestFullDiskIsReportedBeforeTheOutcome(t *testing.T) {
	for _, outcome := range []fsm.Outcome{
		{Status: fsm.Failed, Cause: fsm.CauseFailure},
		{Status: fsm.Errored, Cause: fsm.CauseNodeLost},
		{Status: fsm.Errored, Cause: fsm.CauseEngine},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, a := newTestNode(t), ref(1, 1, 7)
			n.adjust = func(c *Config) {
				c.Probe = func(context.Context) error { return nil }
				c.Marks = Watermarks{High: Watermark{Free: 1 << 20}, Low: Watermark{Free: 2 << 20}}
			}
			n.start()
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)
			synctest.Wait()

			var used atomic.Int64
			used.Store(1 << 30)
			n.r.disk.measure = func(string) (diskusage.Usage, error) {
				return diskusage.Usage{Size: 1 << 30, Used: used.Load()}, nil
			}
			n.exec.exit(a, outcome)

			n.leader.awaitOutcome(t, a)
			n.leader.update(func() {
				if !n.leader.loadAtReport.DiskFull {
					t.Errorf("%s: the outcome arrived while the node accepted jobs", outcome.Cause)
				}
			})

			used.Store(0)
			time.Sleep(n.r.cfg.DiskEvery)
			n.leader.await(t, "the node to accept jobs", func() bool { return !n.leader.load.DiskFull })
			n.shutdown()
		})
	}
}

// A service manager can send SIGTERM to narwhal and to the steps at once. A step usually exits first.
func TestStepKilledByTheShutdownIsNotTheCommits(t *testing.T) {
	for shutsDown, want := range map[bool]fsm.Cause{true: fsm.CauseNodeLost, false: fsm.CauseFailure} {
		synctest.Test(t, func(t *testing.T) {
			n, a := newTestNode(t), ref(1, 1, 7)
			n.start()
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)

			n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 143})
			time.Sleep(time.Second)
			if shutsDown {
				n.shutdown()
			}

			if o := n.leader.awaitOutcome(t, a); o.Cause != want {
				t.Errorf("shutdown = %t: outcome = %+v, want the cause %s", shutsDown, o, want)
			}
			n.shutdown()
		})
	}
}

// A worker that drains keeps its jobs running after the signal, so their state does not show the shutdown.
func TestStepKilledDuringDrainIsNotTheCommits(t *testing.T) {
	for name, c := range map[string]struct {
		exitCode int
		stepEnd  time.Duration // since the signal
		want     fsm.Cause
	}{
		"killed just before narwhal": {exitTerminated, -time.Second, fsm.CauseNodeLost},
		"killed later":               {exitTerminated, time.Minute, fsm.CauseNodeLost},
		"handles the signal":         {1, time.Second, fsm.CauseNodeLost},
		"failed before":              {1, -time.Minute, fsm.CauseFailure},
		"killed long before":         {exitTerminated, -time.Minute, fsm.CauseFailure},
		"fails later":                {1, time.Minute, fsm.CauseFailure},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, a := newTestNode(t), ref(1, 1, 7)
			n.start()
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)

			n.r.ExpectShutdown()
			step := fsm.StepResult{Status: fsm.Failed, ExitCode: c.exitCode, EndedAt: time.Now().Add(c.stepEnd)}
			time.Sleep(2 * time.Minute) // the job's cleanup steps
			n.exec.exit(a, fsm.Outcome{
				Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: c.exitCode, Steps: []fsm.StepResult{step},
			})

			if o := n.leader.awaitOutcome(t, a); o.Cause != c.want {
				t.Errorf("%s: outcome = %+v, want the cause %s", name, o, c.want)
			}
			n.shutdown()
		})
	}
}

func TestContainerThatDiesOnBrokenHostIsFailedStart(t *testing.T) {
	for stepStarted, want := range map[bool]failedstart.Kind{false: failedstart.Host, true: ""} {
		var broken atomic.Bool
		n, a := newTestNode(t), ref(1, 1, 7)
		withProbe(n, func() error {
			if broken.Load() {
				return errors.New("containers do not start")
			}
			return nil
		})
		n.start()
		n.leader.assign(job(a))
		n.exec.awaitRun(t, a)

		if stepStarted {
			journal := filepath.Join(n.r.dir(a), journalFile)
			if err := supervise.AppendRecord(journal, supervise.Record{Kind: supervise.RecordStart}); err != nil {
				t.Fatal(err)
			}
		}
		broken.Store(true)
		n.exec.exit(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost})

		if o := n.leader.awaitOutcome(t, a); o.FailedStart != want {
			t.Errorf("a step has started: %t; FailedStart = %q, want %q", stepStarted, o.FailedStart, want)
		}
		n.shutdown()
	}
}
