package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"
)

const partialSuffix = ".tmp" // marks a snapshot that is being written

// removePartialSnapshots deletes the snapshots that were being written when the process exited. Raft ignores them
// and never deletes them.
func removePartialSnapshots(dir string) error {
	partial, err := fs.Glob(os.DirFS(dir), "snapshots/*"+partialSuffix)
	for _, path := range partial {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, path)))
	}
	if err != nil {
		return fmt.Errorf("delete partial snapshot: %w", err)
	}
	return nil
}

// checkSnapshots verifies that the newest snapshot is readable and that the log continues from it, and returns the
// snapshot's last index. Otherwise it returns ErrDamaged. Raft itself would fall back to an older snapshot or to
// none, although the log may no longer have the entries in between.
func checkSnapshots(dir string, snaps *raft.FileSnapshotStore, log raft.LogStore) (newest uint64, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, "snapshots"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	onDisk := 0
	for _, e := range entries {
		if e.IsDir() && !strings.HasSuffix(e.Name(), partialSuffix) {
			onDisk++
		}
	}
	readable, err := snaps.List()
	if err != nil {
		return 0, err
	}
	if want := min(onDisk, keepSnapshots); len(readable) < want {
		return 0, fmt.Errorf("%w: of %d snapshots, only %d have readable metadata", ErrDamaged, want, len(readable))
	}
	if len(readable) > 0 {
		_, r, err := snaps.Open(readable[0].ID) // Open verifies the checksum
		if err != nil {
			return 0, fmt.Errorf("%w: snapshot %s: %w", ErrDamaged, readable[0].ID, err)
		}
		if err := r.Close(); err != nil {
			return 0, err
		}
		newest = readable[0].Index
	}
	first, err := log.FirstIndex()
	if err != nil {
		return 0, err
	}
	if first > newest+1 {
		return 0, fmt.Errorf("%w: the Raft log starts at entry %d, but the newest snapshot ends at %d", ErrDamaged, first, newest)
	}
	return newest, nil
}
