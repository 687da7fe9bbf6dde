package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
)

// secretDir is the tmpfs directory in which older releases passed secrets to containers, with one file per attempt.
// This release only deletes leftover files.
type secretDir struct {
	base string // if empty, memoryDirs is searched
	node fsm.NodeID
}

// memoryDirs lists the usual tmpfs mount points.
var memoryDirs = []string{"/run", "/dev/shm"}

func (s secretDir) dir() string {
	base := s.base
	for _, dir := range memoryDirs {
		if base == "" && inMemory(dir) {
			base = dir
		}
	}
	if base == "" {
		return ""
	}
	return filepath.Join(base, "narwhal-"+string(s.node))
}

func inMemory(dir string) bool {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil || stat.Type != unix.TMPFS_MAGIC {
		return false
	}
	return unix.Access(dir, unix.W_OK) == nil
}

// remove deletes the attempt's secrets file, if there is one.
func (s secretDir) remove(ref fsm.AttemptRef) error {
	dir := s.dir()
	if dir == "" {
		return nil
	}
	if err := os.Remove(filepath.Join(dir, refName(ref))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove secrets: %w", err)
	}
	return nil
}

// sweep deletes the files for which keep returns false, and the directory if that leaves it empty.
func (s secretDir) sweep(keep func(fsm.AttemptRef) bool) error {
	files, err := os.ReadDir(s.dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("sweep secrets: %w", err)
	}
	var errs []error
	for _, file := range files {
		if ref, err := parseRefName(file.Name()); err != nil || !keep(ref) {
			errs = append(errs, os.Remove(filepath.Join(s.dir(), file.Name())))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("sweep secrets: %w", err)
	}
	_ = os.Remove(s.dir()) // fails if a file remains
	return nil
}
