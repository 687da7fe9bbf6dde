package runner

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// populateAttemptDir creates every kind of entry that an attempt directory can contain.
func populateAttemptDir(t *testing.T, n *testNode, r fsm.AttemptRef) (dir string) {
	t.Helper()
	dir = filepath.Join(n.dir, "attempts", r.Job.String()+"-1")
	for _, sub := range []string{"src/.git", "in", "out", "sock"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"log", "journal", "spec.json", "caches.json", "src/.git/HEAD", "in/a.tar.zst"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func namesIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// At startup, even without a leader, the runner cleans the directories of unknown attempts and of ended but
// unacknowledged attempts. It leaves those of running attempts alone.
func TestStartupCleansAttemptDirs(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.LeaveRunning = true }
	n.start()
	unknown, done, alive := ref(1, 1, 7), ref(2, 1, 8), ref(3, 1, 9)
	n.leader.update(func() { n.leader.noReportAcks = true })
	n.leader.assign(job(done), job(alive))
	n.exec.awaitRun(t, alive)
	n.exec.awaitRun(t, done)
	n.exec.exit(done, passed())
	n.leader.awaitOutcome(t, done)
	n.shutdown()
	dirs := map[fsm.AttemptRef]string{}
	for _, r := range []fsm.AttemptRef{unknown, done, alive} {
		dirs[r] = populateAttemptDir(t, n, r)
	}
	n.leader.update(func() { n.leader.unreachable = true })
	n.start()
	for _, r := range []fsm.AttemptRef{unknown, done} {
		n.leader.await(t, "the directory of "+r.String()+" to be cleaned", func() bool {
			return slices.Equal(namesIn(t, dirs[r]), []string{"journal", "log"})
		})
	}
	if got := namesIn(t, dirs[alive]); len(got) != 8 {
		t.Errorf("directory of the running attempt contains %v, want 8 entries", got)
	}
	n.shutdown()
}

// A job that is not in the ledger is an orphan, so the sweep needs no leader.
func TestSweepNeedsNoLeader(t *testing.T) {
	n := newTestNode(t)
	n.leader.unreachable = true
	orphan := ref(9, 1, 3)
	n.exec.runs[orphan] = &fakeRun{exec: n.exec, task: executor.Task{Ref: orphan}, ended: make(chan struct{})}
	n.start()
	n.exec.await(t, "the orphan to be swept", func() bool { return slices.Equal(n.exec.swept, []fsm.AttemptRef{orphan}) })
	n.shutdown()
}

// A container engine may still create a container that narwhal requested before it was killed.
func TestSweepRemovesLateOrphans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t)
		n.start()
		synctest.Wait()
		time.Sleep(5 * time.Second)
		orphan := ref(9, 1, 3)
		n.exec.update(func() {
			n.exec.runs[orphan] = &fakeRun{exec: n.exec, task: executor.Task{Ref: orphan}, ended: make(chan struct{})}
		})
		time.Sleep(40 * time.Second)
		synctest.Wait()
		n.exec.check(func() {
			if !slices.Equal(n.exec.swept, []fsm.AttemptRef{orphan}) {
				t.Errorf("swept %v, want only the orphan", n.exec.swept)
			}
		})
		n.shutdown()
	})
}

// If the executor loses contact with a job, a sweep runs immediately.
func TestSweepAfterExecutorFailure(t *testing.T) {
	n := newTestNode(t)
	n.start()
	a, orphan := ref(1, 1, 7), ref(9, 1, 3)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	n.exec.update(func() {
		n.exec.runs[orphan] = &fakeRun{exec: n.exec, task: executor.Task{Ref: orphan}, ended: make(chan struct{})}
	})
	n.exec.exit(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: "lost contact with the job"})
	n.exec.await(t, "the orphan to be swept", func() bool { return slices.Equal(n.exec.swept, []fsm.AttemptRef{orphan}) })
	n.awaitAllClosed()
	n.shutdown()
}

func TestObjectDirsInUse(t *testing.T) {
	n := newTestNode(t)
	n.start()
	if got := n.r.ObjectDirsInUse(); len(got) != 0 {
		t.Errorf("before the attempt: got %v, want none", got)
	}
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	n.exec.awaitRun(t, a)
	if got := n.r.ObjectDirsInUse(); !slices.Equal(got, []string{"/objects"}) {
		t.Errorf("during the attempt: got %v, want /objects", got)
	}
	n.exec.exit(a, passed())
	n.awaitAllClosed()
	if got := n.r.ObjectDirsInUse(); len(got) != 0 {
		t.Errorf("after the attempt: got %v, want none", got)
	}
	n.shutdown()
}

func TestLogEpochInADirectoryThatLooksLikeAPattern(t *testing.T) {
	r := &Runner{cfg: Config{Dir: filepath.Join(t.TempDir(), "node[1]")}}
	restored := ref(1, 1, 7)
	restored.Token.Epoch = 3
	if err := os.MkdirAll(r.dir(restored), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := r.Logs().Epoch(restored.Job, restored.N); got != 3 {
		t.Errorf("the epoch is %d, want 3", got)
	}
}

func TestAttemptDirIsCleanedWhenDiskIsWritableAgain(t *testing.T) {
	needs.Root(t)
	synctest.Test(t, func(t *testing.T) {
		n, a := newTestNode(t), ref(1, 1, 7)
		n.start()
		defer n.shutdown()
		n.leader.assign(job(a))
		n.exec.awaitRun(t, a)

		dir := populateAttemptDir(t, n, a)
		repair, err := testcluster.MountReadOnly(dir)
		if err != nil {
			t.Fatal(err)
		}

		n.exec.exit(a, passed())
		time.Sleep(time.Minute)
		if err := repair(); err != nil {
			t.Fatal(err)
		}

		time.Sleep(30 * time.Second)
		if got := namesIn(t, dir); !slices.Equal(got, []string{"journal", "log"}) {
			t.Errorf("the directory contains %v", got)
		}
	})
}
