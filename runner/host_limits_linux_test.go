package runner

import (
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// limitOpenFiles lowers the limit of the whole process.
func limitOpenFiles(t *testing.T, n int) (restore func()) {
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}

	set := func(limit syscall.Rlimit) {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
			t.Error(err)
		}
	}
	set(syscall.Rlimit{Cur: uint64(n), Max: old.Max})

	restore = sync.OnceFunc(func() { set(old) })
	t.Cleanup(restore)
	return restore
}

func TestFailureNearTheLimitOfOpenFiles(t *testing.T) {
	for name, c := range map[string]struct {
		spare   int
		outcome fsm.Outcome
		want    fsm.Cause
	}{
		"failed":       {20, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}, fsm.CauseNodeLost},
		"errored":      {20, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig}, fsm.CauseNodeLost},
		"passed":       {20, fsm.Outcome{Status: fsm.Passed}, ""},
		"enough files": {100, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}, fsm.CauseFailure},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, a := newTestNode(t), ref(1, 1, 7)
			withProbe(n, func() error { return nil })
			n.start()
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)

			open, err := os.ReadDir("/proc/self/fd")
			if err != nil {
				t.Fatal(err)
			}
			restore := limitOpenFiles(t, len(open)+c.spare)
			n.exec.exit(a, c.outcome)

			if o := n.leader.awaitOutcome(t, a); o.Cause != c.want {
				t.Errorf("%s: outcome = %+v, want the cause %q", name, o, c.want)
			}

			for _, wantPaused := range []bool{c.spare < spareResources, false} {
				time.Sleep(2 * probeInterval)
				if problem := n.r.health.problem(); (problem != "") != wantPaused {
					t.Errorf("%s: problem = %q, want one: %t", name, problem, wantPaused)
				}
				restore()
			}
			n.shutdown()
		})
	}
}

func TestChannelOutlastsALackOfDescriptors(t *testing.T) {
	fx := newArchiveFixture(t)
	j := fx.channelJob("main")
	j.save(channel.Request{Key: "k"}, "1")

	restore := limitOpenFiles(t, 0)
	finish := j.serve()
	time.Sleep(2 * requestPollInterval)
	restore()

	j.Patience = time.Second
	got := j.restore(channel.Request{Key: "k"})
	finish()
	if got != "k=1" || len(fx.logLines) > 0 {
		t.Errorf("restored %q, with %d lines in the log", got, len(fx.logLines))
	}
}

func TestProbeUserProcesses(t *testing.T) {
	for limit, wantProblem := range map[uint64]bool{spareResources: true, 1 << 30: false} {
		if err := probeUserProcesses(os.Getuid(), limit); (err != nil) != wantProblem {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

func TestProbeCgroupProcesses(t *testing.T) {
	for _, c := range []struct {
		own, dir, limit string
		wantProblem     bool
	}{
		{"0::/a.service/node\n", "a.service", "110", true},
		{"0::/a.service/node\n", "a.service", "200", false},
		{"0::/a.service/node\n", "a.service", "max", false},
		{"0::/a.service\n", "b.service", "110", false},
		{"0::/\n", ".", "110", true},
		{"2:pids:/a\n1:cpu:/\n", "pids/a", "110", true},
	} {
		root := t.TempDir()
		if err := os.MkdirAll(filepath.Join(root, c.dir), 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"pids.max": c.limit, "pids.current": "100"} {
			if err := os.WriteFile(filepath.Join(root, c.dir, name), []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		if err := probeCgroupProcesses(root, c.own); (err != nil) != c.wantProblem {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
