package executor_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestStopOnAFullDisk has a job fill the disk that holds its journal, including the journal's last block. Stop must
// still work, and must free some space.
func TestStopOnAFullDisk(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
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
