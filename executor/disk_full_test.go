package executor_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// useSmallDisk puts the harness's attempts on a new file system, and returns its path.
func useSmallDisk(t *testing.T, h *harness) string {
	t.Helper()
	needs.Root(t)
	disk := filepath.Join(t.TempDir(), "disk")
	if err := os.Mkdir(disk, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("narwhal-test", disk, "tmpfs", 0, "size=16m,mode=755"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	})
	h.attempts = disk
	return disk
}

// If the journal is full too, the supervisor cannot report how much of the output it could not write.
func TestLogMentionsAFullDiskWithoutAnEndRecord(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	useSmallDisk(t, h)
	task := h.task(t, "exec 2>/dev/null; cat /dev/zero >fill || :; cat /dev/zero >>/narwhal/job/journal || :; seq 100000")
	o := h.run(t, task)
	expect(t, o, fsm.Errored, fsm.CauseNodeLost, "disk")
	lines, err := joblog.Read(filepath.Join(task.Dir, supervise.LogFile), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if last := lines[len(lines)-1]; last.Step != joblog.Narwhal || !strings.Contains(last.Text, "the disk was full") {
		t.Errorf("the last line is %+v", last)
	}
}

// TestStopOnAFullDisk has a job fill the disk that holds its journal, including the journal's last block. Stop must
// still work, and must free some space.
func TestStopOnAFullDisk(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	disk := useSmallDisk(t, h)
	task := h.task(t, "echo up; cat /dev/zero > fill || true; cat /dev/zero >> /narwhal/job/journal || true; sleep 600")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	filled := func() bool {
		var s syscall.Statfs_t
		if err := syscall.Statfs(disk, &s); err != nil {
			t.Fatal(err)
		}
		return s.Bfree == 0
	}
	// A short record still fits on a full disk while the journal's last block has room.
	journalFilled := func() bool {
		info, err := os.Stat(filepath.Join(task.Dir, "journal"))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()%int64(os.Getpagesize()) == 0
	}
	for deadline := time.Now().Add(testTimeout); !filled() || !journalFilled(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the disk to fill up")
		}
	}
	stop(t, run, 0)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
	if filled() {
		t.Error("the disk is still full")
	}
}
