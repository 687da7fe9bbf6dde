package runner

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// Lines written while the disk is full are lost, but later lines are not.
func TestJobLogRecoversFromFullDisk(t *testing.T) {
	dir := smallDisk(t)
	path, others := filepath.Join(dir, "log"), filepath.Join(dir, "others")
	w, err := joblog.Create(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	w.Printf("before")
	if err := os.WriteFile(others, make([]byte, 128*mib), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	w.Printf("%s", strings.Repeat("x", 8<<10))
	w.Printf("lost")
	if err := os.Remove(others); err != nil {
		t.Fatal(err)
	}
	w.Printf("after")
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	lines, err := joblog.Read(path, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, l := range lines {
		texts = append(texts, l.Text)
	}
	if got := strings.Join(texts, "\n"); !regexp.MustCompile(`^before\nx+\n[0-9]+ bytes are missing here: the disk was full\nafter$`).MatchString(got) {
		t.Errorf("the log is %q", got)
	}
}

// nodeOnSmallDisk returns a started node that accepts jobs although its disk is full.
func nodeOnSmallDisk(t *testing.T) *testNode {
	t.Helper()
	n := newTestNode(t)
	n.dir = smallDisk(t)
	n.adjust = func(c *Config) { c.DiskEvery = time.Hour }
	n.start()
	first := ref(9, 1, 6)
	n.leader.assign(job(first))
	n.exec.awaitRun(t, first) // its files stay, so nothing frees space during the test
	return n
}

func TestJobDoesNotStartWithoutItsLog(t *testing.T) {
	n, a := nodeOnSmallDisk(t), ref(1, 1, 7)
	defer fillUp(t, n.dir)()
	n.leader.assign(job(ref(9, 1, 6)), job(a))
	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost || o.LogBytes != 0 || o.LogUnwritten == 0 {
		t.Errorf("the outcome is %+v", o)
	}
}

// The bytes that the supervisor could not write and those that the runner could not write add up.
func TestResultCountsUnwrittenLogBytes(t *testing.T) {
	n, a := nodeOnSmallDisk(t), ref(9, 1, 6)
	defer fillUp(t, n.dir)()
	const bySupervisor, message = 1 << 20, 8 << 10
	n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Message: strings.Repeat("x", message), LogUnwritten: bySupervisor})
	o := n.leader.awaitOutcome(t, a)
	if o.Status != fsm.Failed || o.LogUnwritten <= bySupervisor || o.LogBytes+o.LogUnwritten < bySupervisor+message {
		t.Errorf("the job %s; its log has %d bytes and lacks %d", o.Status, o.LogBytes, o.LogUnwritten)
	}
}

// A full disk can also keep the outcome out of the journal. The process executor then returns it with an error.
func TestResultCountsUnwrittenLogBytesIfTheJournalFails(t *testing.T) {
	n, a := newTestNode(t), ref(1, 1, 7)
	n.start()
	n.leader.assign(job(a))
	run := n.exec.awaitRun(t, a)
	n.exec.update(func() { run.err = syscall.ENOSPC })
	n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, LogUnwritten: mib})
	if o := n.leader.awaitOutcome(t, a); o.Cause != fsm.CauseNodeLost || o.LogUnwritten != mib {
		t.Errorf("the outcome is %+v", o)
	}
}
