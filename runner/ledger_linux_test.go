package runner

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// fillUp allocates all free space on a small disk, and returns a function that releases it.
func fillUp(t *testing.T, dir string) (release func()) {
	t.Helper()
	path := filepath.Join(dir, "others")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	var disk unix.Statfs_t
	if err := errors.Join(unix.Statfs(dir, &disk), unix.Fallocate(int(f.Fd()), 0, 0, int64(disk.Bavail)*disk.Bsize)); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// Running jobs can record their outcomes on a full disk, whatever the size of the ledger at that moment.
func TestLedgerOnFullDisk(t *testing.T) {
	dir := smallDisk(t)
	path := filepath.Join(dir, "ledger")
	l := mustOpen(t, path)
	var all []record
	put := func(r record) {
		t.Helper()
		all = append(all, r)
		if err := l.append(r); err != nil {
			t.Fatalf("append to a ledger of %d bytes: %v", l.file.size, err)
		}
	}
	const size = 256 << 10
	work := link.Work{Name: strings.Repeat("x", size)}
	compacted := false
	for job := range 2 * compactAt / size {
		running := ref(job+1, 1, job+1)
		put(record{Accepted: &acceptedRecord{Ref: running, Work: work}})
		release := fillUp(t, dir)
		put(record{Ended: &endedRecord{Ref: running, Outcome: fsm.Outcome{Status: fsm.Passed}}})
		put(record{Closed: &closedRecord{Ref: running}})
		release()
		compacted = compacted || l.file.size < int64(job)*size
	}
	if !compacted {
		t.Errorf("ledger was never compacted; size is %d bytes", l.file.size)
	}
	if err := l.close(); err != nil {
		t.Fatal(err)
	}
	again := mustOpen(t, path)
	defer func() { _ = again.close() }() // nothing was written
	checkState(t, "reopened", again.state, stateOf(all))
}
