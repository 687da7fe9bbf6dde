package warmpool

// This file maintains the slots' directories.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

const (
	slotFile = "slot.json"
	// linkTimeout is an upper bound on the time that an engine needs to start a container.
	linkTimeout = 10 * time.Minute
)

// Record identifies the warm container of a directory after a restart of narwhal.
type Record struct {
	Slot      string `json:"slot"`
	Container string `json:"container"`
}

// WriteRecord stores the slot's Record in its directory.
func (s *Slot) WriteRecord() error {
	data, err := json.Marshal(Record{Slot: s.ID, Container: s.Container})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.dir, slotFile), data, 0o600)
}

// ReadRecord returns the Record in an attempt's directory. ok is false if there is none.
func ReadRecord(dir string) (record Record, ok bool, err error) {
	data, err := os.ReadFile(filepath.Join(dir, slotFile))
	if errors.Is(err, fs.ErrNotExist) {
		return record, false, nil
	}
	if err != nil {
		return record, false, err
	}
	// A crash of the host may have torn the file.
	ok = json.Unmarshal(data, &record) == nil && record.Container != "" && record.Slot != ""
	return record, ok, nil
}

// RemoveFiles removes the slot's Record and socket from an attempt's directory. It does not touch a
// directory that never was a slot, because the attempt's own container may be listening on the same socket path.
func RemoveFiles(dir string) error {
	file := filepath.Join(dir, slotFile)
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	// Ignore errors: the job may have put something else at this path.
	_ = os.Remove(filepath.Join(dir, supervise.SocketsDir, supervise.WarmSocket))
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Link links a slot's original path to the attempt's directory, so that the engine can restart the container: its
// mounts refer to that path. The caller must call unlink when the container has started.
func (p *Pool) Link(id, dir string) (unlink func(), err error) {
	path := filepath.Join(p.cfg.Dir, id)
	_ = os.Remove(path) // a crash may have left the link
	if err := os.Symlink(dir, path); err != nil {
		return nil, err
	}
	return func() { _ = os.Remove(path) }, nil
}

// Sweep removes the slot directories that an earlier process left.
func (p *Pool) Sweep() error {
	if p.cfg.Dir == "" {
		return nil
	}
	entries, err := os.ReadDir(p.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("sweep slot directories: %w", err)
	}
	var errs []error
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode()&fs.ModeSymlink != 0 && time.Since(info.ModTime()) < linkTimeout {
			continue // the caller of Link will remove it
		}
		if !p.Keeps(e.Name(), func(fsm.AttemptRef) bool { return true }) {
			errs = append(errs, os.RemoveAll(filepath.Join(p.cfg.Dir, e.Name())))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("sweep slot directories: %w", err)
	}
	return nil
}
