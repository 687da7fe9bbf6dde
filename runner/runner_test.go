package runner

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/link"
)

func passed() fsm.Outcome { return fsm.Outcome{Status: fsm.Passed} }

func TestRunsAJob(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	run := n.exec.awaitRun(t, a)
	if env := run.task.Env; env["NARWHAL_NODE"] != "one" || env["NARWHAL_URL"] != "http://x" || run.task.Work.Commit.SHA != commit().SHA {
		t.Errorf("task is %+v", run.task)
	}
	if _, err := os.Stat(run.task.Workspace); err != nil {
		t.Errorf("workspace: %v", err)
	}
	n.exec.exit(a, passed())
	if o := n.leader.awaitOutcome(t, a); o.Status != fsm.Passed || o.LogBytes == 0 {
		t.Errorf("outcome is %+v", o)
	}
	n.leader.await(t, "the start report", func() bool { return n.leader.reports[0].Started && n.leader.reports[0].Ref == a })
	n.awaitAllClosed()
	n.shutdown()
	if _, err := os.Stat(run.task.Workspace); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("workspace was not removed: %v", err)
	}
	path, err := n.r.Logs().Path(a.Job, 1)
	if err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path)
	if !strings.Contains(string(text), "\t-1\tnode one (n1)") || !strings.Contains(string(text), "\t-1\tpassed\n") {
		t.Errorf("log is %q", text)
	}
	if l := mustOpen(t, filepath.Join(n.dir, "ledger")); len(l.state.open) != 0 || len(l.state.closed) != 1 {
		t.Errorf("ledger holds %+v, %+v", l.state.open, l.state.closed)
	}
}

func TestPlans(t *testing.T) {
	for name, c := range map[string]struct {
		files    map[string]string
		ensure   error
		want     fsm.Outcome
		wantText []string
	}{
		"good": {files: map[string]string{"narwhal.yml": "steps: [{name: a, command: make}]"},
			want: fsm.Outcome{Status: fsm.Passed}},
		"hidden": {files: map[string]string{".narwhal.yml": "steps: [{name: a, command: make}]"},
			want: fsm.Outcome{Status: fsm.Passed}},
		"missing": {want: fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig},
			wantText: []string{"narwhal.yml", ".narwhal.yml"}},
		"bad": {files: map[string]string{"narwhal.yml": "stepz: 1\nimage: []\n"},
			want:     fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig},
			wantText: []string{"narwhal.yml:1:", "narwhal.yml:2:"}},
		"unknown commit": {ensure: errors.New("no such commit"),
			want: fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout}, wantText: []string{"no such commit"}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t)
			n.checkout.content = c.files
			n.checkout.ensure = func(context.Context) error { return c.ensure }
			n.start()
			a := fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: 1, Token: fsm.Token{Index: 3}}
			n.leader.assign(link.Assignment{Ref: a, Work: &link.Work{Kind: fsm.KindPlan, Name: "plan", Commit: commit()}})
			o := n.leader.awaitOutcome(t, a)
			if o.Status != c.want.Status || o.Cause != c.want.Cause || (o.Plan != nil) != (o.Status == fsm.Passed) {
				t.Errorf("outcome is %+v", o)
			}
			if o.Plan != nil && (o.Text == nil || o.Text.Message != "commit subject" || o.Text.Author != "otter") {
				t.Errorf("commit text = %+v, want the subject and author from git", o.Text)
			}
			for _, w := range c.wantText {
				if !strings.Contains(o.Message, w) {
					t.Errorf("message %q lacks %q", o.Message, w)
				}
			}
			n.awaitAllClosed()
			n.shutdown()
		})
	}
}

func TestCancels(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a, never := ref(1, 1, 7), ref(2, 1, 8)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	running, unstarted := job(a), job(never)
	running.Cancel, unstarted.Cancel = true, true
	n.leader.assign(running, unstarted)
	for _, r := range []fsm.AttemptRef{a, never} {
		if o := n.leader.awaitOutcome(t, r); o.Status != fsm.Canceled || o.Cause != fsm.CauseCanceled {
			t.Errorf("%s: %+v", r, o)
		}
	}
	n.awaitAllClosed()
	n.shutdown()
	if n.exec.started[never] != 0 {
		t.Error("an attempt that was canceled before it started was run")
	}
}

func TestCancelsDuringCheckout(t *testing.T) {
	n := newTestNode(t)
	n.checkout.ensure = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	n.start()
	a := job(ref(1, 1, 7))
	n.leader.assign(a)
	n.leader.await(t, "the attempt to be accepted", func() bool { return n.r.Running() == 1 })
	a.Cancel = true
	n.leader.assign(a)
	if o := n.leader.awaitOutcome(t, a.Ref); o.Status != fsm.Canceled {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestSupersededReportsNothing(t *testing.T) {
	n := newTestNode(t)
	n.exec.ignoreStop = true
	n.start()
	old, next := ref(1, 1, 7), ref(1, 2, 9)
	n.leader.assign(job(old))
	run := n.exec.awaitRun(t, old)
	n.leader.assign(job(next))
	n.exec.await(t, "the old attempt to be stopped", func() bool { return len(run.stops) == 1 })
	n.exec.exit(old, passed()) // the next attempt may start only now
	n.exec.awaitRun(t, next)
	n.exec.exit(next, passed())
	n.leader.awaitOutcome(t, next)
	n.awaitAllClosed()
	n.shutdown()
	if o := n.leader.outcome(old); o != nil {
		t.Errorf("the superseded attempt reported %+v", o)
	}
}

func TestReportsUntilAcknowledged(t *testing.T) {
	n := newTestNode(t)
	n.leader.noReportAcks = true
	n.adjust = func(c *Config) { c.Farewell = 50 * time.Millisecond }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.exec.exit(a, passed())
	n.leader.awaitOutcome(t, a)
	first := 0
	n.leader.check(func() { first = len(n.leader.reports) })
	n.leader.update(func() { n.leader.disconnect() })
	n.leader.await(t, "the same reports again", func() bool {
		l := n.leader
		return len(l.hellos) == 2 && len(l.reports) == 2*first && l.reports[first].ID == l.reports[0].ID
	})
	var runs []fsm.AttemptRef
	n.leader.check(func() { runs = n.leader.hellos[1].Runs })
	if !slices.Equal(runs, []fsm.AttemptRef{a}) {
		t.Errorf("the second hello lists %v", runs)
	}
	n.shutdown()
	n.start() // the outcome is sent a third time, from the ledger
	n.leader.await(t, "the outcome again", func() bool { return len(n.leader.hellos) == 3 && len(n.leader.reports) > 2*first })
	n.leader.update(func() { n.leader.noReportAcks = false; n.leader.disconnect() })
	n.awaitAllClosed()
	n.shutdown()
	if n.exec.started[a] != 1 {
		t.Errorf("started %d times", n.exec.started[a])
	}
}

func TestStaleOutcomeIsDiscarded(t *testing.T) {
	n := newTestNode(t)
	n.start()
	ended, alive := ref(1, 1, 7), ref(2, 1, 8)
	n.leader.assign(job(ended), job(alive))
	n.exec.awaitRun(t, ended)
	n.exec.awaitRun(t, alive)
	n.leader.update(func() { n.leader.stale[ended], n.leader.stale[alive] = true, true })
	n.leader.assign()
	n.exec.exit(ended, passed())
	n.awaitAllClosed()
	n.shutdown()
	if o := n.leader.outcome(alive); o != nil {
		t.Errorf("a superseded attempt reported %+v", o)
	}
}

func TestRejectedOutcomeOfAssignedAttemptIsReportedLost(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.leader.await(t, "the start report", func() bool { return len(n.leader.reports) == 1 })
	n.leader.update(func() { n.leader.stale[a] = true })
	n.exec.exit(a, passed())
	// The leader keeps the assignment, so the next report follows the rejection at once.
	n.leader.await(t, "a report after the rejected outcome", func() bool { return len(n.leader.reports) > 2 })
	var rejected, next *fsm.Outcome
	n.leader.check(func() { rejected, next = n.leader.reports[1].Outcome, n.leader.reports[2].Outcome })
	if rejected == nil || rejected.Status != fsm.Passed || next == nil || next.Cause != fsm.CauseNodeLost {
		t.Errorf("got the outcomes %+v and %+v, want passed and then node_lost", rejected, next)
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestRestartAdopts(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.LeaveRunning = true }
	n.start()
	adopted, lost, orphan := ref(1, 1, 7), ref(2, 1, 8), ref(3, 1, 9)
	n.leader.assign(job(adopted), job(lost))
	n.exec.awaitRun(t, adopted)
	n.exec.awaitRun(t, lost)
	n.leader.await(t, "both to be reported", func() bool { return len(n.leader.reports) == 2 })
	n.shutdown()
	if o := n.leader.outcome(adopted); o != nil {
		t.Fatalf("a job that was left running reported %+v", o)
	}
	n.exec.update(func() {
		delete(n.exec.runs, lost)
		n.exec.runs[orphan] = &fakeRun{exec: n.exec, task: executor.Task{Ref: orphan}, ended: make(chan struct{})}
	})
	n.start()
	n.leader.await(t, "a second hello", func() bool { return len(n.leader.hellos) == 2 })
	var h link.Hello
	n.leader.check(func() { h = n.leader.hellos[1] })
	if h.Node.Incarnation != 2 || !slices.Equal(h.Runs, []fsm.AttemptRef{adopted, lost}) {
		t.Errorf("hello is %+v", h)
	}
	if o := n.leader.awaitOutcome(t, lost); o.Cause != fsm.CauseNodeLost || !strings.Contains(o.Message, "restarted") {
		t.Errorf("outcome is %+v", o)
	}
	n.exec.await(t, "the orphan to be swept", func() bool { return slices.Equal(n.exec.swept, []fsm.AttemptRef{orphan}) })
	n.exec.exit(adopted, passed())
	if o := n.leader.awaitOutcome(t, adopted); o.Status != fsm.Passed {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

// narwhal shuts down while two jobs are being checked out. After the restart, one runs and the other is canceled.
func TestRestartStartsUnstartedJobs(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.LeaveRunning = true }
	checkouts := make(chan struct{}, 2)
	n.checkout.ensure = func(ctx context.Context) error {
		checkouts <- struct{}{}
		<-ctx.Done()
		return ctx.Err()
	}
	n.start()
	resumed, stopped := ref(1, 1, 7), ref(2, 1, 8)
	n.leader.assign(job(resumed), job(stopped))
	<-checkouts
	<-checkouts
	n.shutdown()
	if o := n.leader.outcome(resumed); o != nil {
		t.Fatalf("a job that was left for the next start reported %+v", o)
	}
	n.checkout.ensure = nil
	canceled := job(stopped)
	canceled.Cancel = true
	n.leader.update(func() { n.leader.unreachable = true })
	n.start()
	n.exec.awaitRun(t, resumed)
	n.leader.assign(job(resumed), canceled)
	n.leader.update(func() { n.leader.unreachable = false })
	n.exec.exit(resumed, passed())
	if o := n.leader.awaitOutcome(t, resumed); o.Status != fsm.Passed {
		t.Errorf("outcome is %+v", o)
	}
	if o := n.leader.awaitOutcome(t, stopped); o.Status != fsm.Canceled {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
	if n.exec.started[resumed] != 1 {
		t.Errorf("%s was started %d times", resumed, n.exec.started[resumed])
	}
}

// The job is gone after a restart. Its journal shows that steps had started, although the ledger does not, so it
// must not start again.
func TestRestartAfterStepsBegan(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.LeaveRunning = true }
	n.checkout.ensure = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.leader.await(t, "the attempt's directory", func() bool { _, err := os.Stat(filepath.Join(n.r.dir(a), "log")); return err == nil })
	n.shutdown()
	if err := os.WriteFile(filepath.Join(n.r.dir(a), "journal"), []byte(`{"kind":"process","pid":7}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.start()
	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost || !strings.Contains(o.Message, "while the job ran") {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

// An attempt that was accepted before a reboot must not start again, even if its journal is empty: the journal may
// not have reached the disk.
func TestHostReboot(t *testing.T) {
	n := newTestNode(t)
	boot := "first"
	n.adjust = func(c *Config) { c.LeaveRunning, c.Boot = true, boot }
	block := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	n.checkout.ensure = block
	n.start()
	a, b := ref(1, 1, 7), ref(2, 1, 8)
	n.leader.assign(job(a))
	n.leader.await(t, "the attempt's directory", func() bool { _, err := os.Stat(filepath.Join(n.r.dir(a), "log")); return err == nil })
	n.shutdown()
	boot = "second"
	n.start()
	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost {
		t.Errorf("outcome is %+v", o)
	}
	n.leader.assign(job(b))
	n.leader.await(t, "the attempt's directory", func() bool { _, err := os.Stat(filepath.Join(n.r.dir(b), "log")); return err == nil })
	n.shutdown()
	n.checkout.ensure = nil
	n.start()
	n.exec.awaitRun(t, b) // no reboot this time, so it starts
	n.exec.exit(b, passed())
	if o := n.leader.awaitOutcome(t, b); o.Status != fsm.Passed {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

// A host that shuts down sends SIGTERM to the steps if the engine has left them running, as it does with live-restore.
// A step then fails, or handles the signal and exits with 0. Neither is the job's result.
func TestResultFromBeforeRebootIsLost(t *testing.T) {
	n := newTestNode(t)
	boot := "first"
	n.adjust = func(c *Config) { c.LeaveRunning, c.Boot = true, boot }
	n.start()
	killed, trapped, notBegun := ref(1, 1, 7), ref(2, 1, 8), ref(3, 1, 9)
	n.leader.assign(job(killed), job(trapped), job(notBegun))
	n.leader.await(t, "all to be reported", func() bool { return len(n.leader.reports) == 3 })
	n.shutdown()
	for a, o := range map[fsm.AttemptRef]fsm.Outcome{
		killed: {Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 143}, trapped: passed(),
	} {
		if err := os.WriteFile(filepath.Join(n.r.dir(a), journalFile), []byte(`{"kind":"start"}`+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		n.exec.exit(a, o)
	}
	boot = "second"
	n.start()
	n.exec.exit(notBegun, passed()) // its container starts only now
	for a, want := range map[fsm.AttemptRef]fsm.Cause{killed: fsm.CauseNodeLost, trapped: fsm.CauseNodeLost, notBegun: ""} {
		if o := n.leader.awaitOutcome(t, a); o.Cause != want {
			t.Errorf("%s: outcome is %+v, want the cause %q", a, o, want)
		}
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestShutdownReportsToLeader(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Farewell = testTimeout } // shutdown ends at the leader's acknowledgement
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.shutdown()
	if o := n.leader.outcome(a); o == nil || o.Cause != fsm.CauseNodeLost {
		t.Errorf("outcome is %+v", o)
	}
}

func TestShutdownWithoutALeader(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Farewell = 100 * time.Millisecond }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.leader.update(func() { n.leader.unreachable = true; n.leader.disconnect() })
	n.shutdown()
	n.leader.update(func() { n.leader.unreachable = false })
	n.start()
	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestWorkWithoutSteps(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a := job(ref(1, 1, 7))
	a.Work.Spec = nil
	n.leader.assign(a)
	if o := n.leader.awaitOutcome(t, a.Ref); o.Status != fsm.Errored || o.Cause != fsm.CauseConfig {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestDeposedLeaderDoesNotAbort(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a := ref(1, 1, 500)
	n.leader.update(func() { n.leader.index = 600 })
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.leader.update(func() { n.leader.index, n.leader.attempts = 400, nil; n.leader.disconnect() })
	n.leader.await(t, "a second hello", func() bool { return len(n.leader.hellos) == 2 })
	n.leader.assign() // index 401 predates the assignment at index 500
	n.exec.exit(a, passed())
	if o := n.leader.awaitOutcome(t, a); o.Status != fsm.Passed {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
}

func TestLeaseFences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t)
		n.start()
		deploy, test := ref(1, 1, 7), ref(2, 1, 8)
		n.leader.assign(job(deploy, failOnLoss), job(test))
		synctest.Wait()
		time.Sleep(time.Minute) // heartbeats are acknowledged
		synctest.Wait()
		stops := func(r fsm.AttemptRef) (out []time.Duration) {
			n.exec.check(func() { out = slices.Clone(n.exec.runs[r].stops) })
			return out
		}
		started := func(r fsm.AttemptRef) (ok bool) {
			n.exec.check(func() { ok = n.exec.runs[r] != nil })
			return ok
		}
		if len(stops(deploy)) != 0 {
			t.Fatal("job was stopped while heartbeats were acknowledged")
		}
		n.leader.update(func() { n.leader.noHeartbeatAcks = true })
		time.Sleep(9 * time.Second)
		synctest.Wait()
		if len(stops(deploy)) != 0 {
			t.Error("job was stopped before the lease expired")
		}
		time.Sleep(3*time.Second + time.Millisecond)
		synctest.Wait()
		if !slices.Equal(stops(deploy), []time.Duration{2 * time.Second}) {
			t.Errorf("stop requests for the deployment = %v, want one of 2s", stops(deploy))
		}
		if len(stops(test)) != 0 {
			t.Error("a job that is safe to rerun was stopped")
		}
		late := ref(3, 1, 9)
		n.leader.assign(job(deploy, failOnLoss), job(test), job(late, failOnLoss))
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if started(late) {
			t.Error("a deployment was started without a lease")
		}
		n.leader.update(func() { n.leader.noHeartbeatAcks = false })
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if !started(late) {
			t.Error("the deployment did not start after the lease was renewed")
		}
		var o *fsm.Outcome
		n.leader.check(func() { o = n.leader.outcome(deploy) })
		if o == nil || o.Cause != fsm.CauseNodeLost || !strings.HasPrefix(o.Message, "fenced") {
			t.Errorf("outcome is %+v", o)
		}
		n.shutdown()
	})
}

func TestExpiredLogs(t *testing.T) {
	day := func(d int) time.Time { return time.Date(2026, 11, d, 0, 0, 0, 0, time.UTC) }
	logs := []storedLog{{"a", 10, day(1)}, {"b", 10, day(5)}, {"c", 10, day(6)}, {"d", 10, day(7)}}
	for _, c := range []struct {
		oldest time.Time
		bytes  int64
		count  int
		want   []string
	}{
		{day(1), 100, 10, nil},
		{day(2), 100, 10, []string{"a"}},
		{day(1), 25, 10, []string{"b", "a"}},
		{day(1), 100, 1, []string{"c", "b", "a"}},
	} {
		if got := expiredLogs(slices.Clone(logs), c.oldest, c.bytes, c.count); !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestCleanupSkipsRunningAttempts(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.LogAge = time.Nanosecond }
	leftover := filepath.Join(n.dir, "attempts", "9.1-1", "src")
	if err := os.MkdirAll(leftover, 0o755); err != nil {
		t.Fatal(err)
	}
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.r.cleanup(t.Context(), time.Now())
	if _, err := os.Stat(filepath.Dir(leftover)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("expired log was not removed: %v", err)
	}
	if _, err := os.Stat(n.r.workspace(a)); err != nil {
		t.Errorf("cleanup removed the workspace of a running attempt: %v", err)
	}
	n.exec.exit(a, passed())
	n.awaitAllClosed()
	n.shutdown()
}

func TestValidate(t *testing.T) {
	n := newTestNode(t)
	for name, change := range map[string]func(*Config){
		"lease exceeds the loss timeout":    func(c *Config) { c.Lease = 14 * time.Second },
		"lease shorter than two heartbeats": func(c *Config) { c.Lease = 3 * time.Second },
		"no node":                           func(c *Config) { c.Node.ID = "" },
		"no executor":                       func(c *Config) { c.Executor = nil },
	} {
		cfg := Config{Dir: n.dir, Node: fsm.Node{ID: "n1"}, Leader: n.leader, Checkout: n.checkout, Executor: n.exec}
		change(&cfg)
		if _, err := New(cfg); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestDetect(t *testing.T) {
	got, err := Detect(t.TempDir())
	if err != nil || got.CPU < 1000 || got.Memory <= 0 || got.Disk <= 0 {
		t.Errorf("detected %+v, %v", got, err)
	}
	if load := Sampler(t.TempDir())(); load.Memory <= 0 || load.Disk <= 0 {
		t.Errorf("load is %+v", load)
	}
	if l := Labels("one", map[string]string{"zone": "a", "os": "fake"}); l["node"] != "one" || l["os"] == "fake" || l["zone"] != "a" {
		t.Errorf("labels are %v", l)
	}
}

func TestNothingStartsIfLedgerWriteFails(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Farewell = 50 * time.Millisecond }
	n.start()
	n.leader.await(t, "a hello", func() bool { return len(n.leader.hellos) == 1 })
	n.r.ledger.fileMu.Lock()
	_ = n.r.ledger.file.f.Close()
	n.r.ledger.fileMu.Unlock()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	select {
	case <-n.done:
	case <-time.After(testTimeout):
		t.Fatal("the runner kept running after a ledger failure")
	}
	if err := n.stop(); err == nil || !strings.Contains(err.Error(), "write ledger") {
		t.Errorf("run: %v", err)
	}
	if n.exec.started[a] != 0 {
		t.Error("started an attempt that is not in the ledger")
	}
}

func TestPlanConcurrencyLimit(t *testing.T) {
	n := newTestNode(t)
	var active, peak atomic.Int32
	n.checkout.ensure = func(ctx context.Context) error {
		peak.Store(max(peak.Load(), active.Add(1)))
		defer active.Add(-1)
		backoff.Sleep(ctx, 5*time.Millisecond)
		return nil
	}
	n.start()
	var wanted []link.Assignment
	for i := range 12 {
		wanted = append(wanted, link.Assignment{Ref: fsm.AttemptRef{Job: fsm.JobID{Build: fsm.BuildID(i + 1)}, N: 1,
			Token: fsm.Token{Index: uint64(i + 1)}},
			Work: &link.Work{Kind: fsm.KindPlan, Name: "plan", Commit: commit()}})
	}
	n.leader.assign(wanted...)
	for _, a := range wanted {
		n.leader.awaitOutcome(t, a.Ref)
	}
	n.awaitAllClosed()
	n.shutdown()
	if peak.Load() > 4 {
		t.Errorf("%d concurrent plans, want at most 4", peak.Load())
	}
}

// The directory of a job in a warm container has hard links to its mirror's packs, and removing it does not free them.
func TestDirSizeIgnoresFilesWithOtherLinks(t *testing.T) {
	dir, pack := t.TempDir(), filepath.Join(t.TempDir(), "pack")
	err := errors.Join(os.WriteFile(pack, []byte("text"), 0o600),
		os.Link(pack, filepath.Join(dir, "a")), os.Link(pack, filepath.Join(dir, "b")))
	if err != nil {
		t.Fatal(err)
	}
	shared := dirSize(dir)
	if err := os.Remove(pack); err != nil {
		t.Fatal(err)
	}
	if grown := dirSize(dir) - shared; grown != 4 {
		t.Errorf("size grew by %d bytes when the other link was removed, want 4", grown)
	}
}

func TestDirSizeIgnoresHoles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "log")
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n := dirSize(dir); n < 4 {
		t.Errorf("size = %d bytes, want at least 4", n)
	}
	if err := os.Truncate(path, 11<<30); err != nil {
		t.Fatal(err)
	}
	if n := dirSize(dir); n > 1<<20 {
		t.Errorf("size of a sparse file = %d bytes, want at most 1 MiB", n)
	}
}
