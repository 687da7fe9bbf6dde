package localrun

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/supervise"
)

// shortName returns a short, unique name for a directory.
func shortName(path string) string {
	sum := sha256.Sum256([]byte(path))
	return filepath.Base(path) + "-" + hex.EncodeToString(sum[:4])
}

var invalidInContainerName = lazyregexp.New(`[^a-zA-Z0-9_.-]`)

// runNodeID returns the node ID of a run in the data directory dir. It is part of container names.
func runNodeID(dir string) string {
	return "run-" + invalidInContainerName.ReplaceAllString(shortName(dir), "_")
}

// lockDataDir chooses and locks the data directory, which keeps a checkout's mirror and caches between runs. If another
// run of the same checkout has locked it, lockDataDir tries the suffixes .2, .3 and so on.
//
// The node ID is derived from the directory. The next run in the same directory therefore finds and removes the
// containers of a run that was killed.
func (r *localRun) lockDataDir() error {
	checkout, err := filepath.Abs(r.cfg.Dir)
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return fmt.Errorf("find the cache directory: %w", err)
	}
	first := filepath.Join(cache, "narwhal", "run", shortName(checkout))
	r.dataDir = first
	for n := 2; ; n++ {
		if err := r.tryLock(); !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
		r.dataDir = fmt.Sprintf("%s.%d", first, n)
	}
}

// tryLock locks r.dataDir and deletes the previous run's ledger. It returns EWOULDBLOCK if another run holds the lock.
func (r *localRun) tryLock() error {
	if err := os.MkdirAll(r.dataDir, 0o700); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(r.dataDir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return errors.Join(fmt.Errorf("lock %s: %w", r.dataDir, err), lock.Close())
	}
	r.lock = lock
	return os.RemoveAll(filepath.Join(r.dataDir, "ledger"))
}

// removeAttempts deletes an earlier run's attempts, because this run uses the same numbers.
func (r *localRun) removeAttempts(ctx context.Context) error {
	attempts := filepath.Join(r.dataDir, "attempts")
	err := supervise.EmptyDir(attempts)
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if docker, ok := r.worker.Docker(); ok {
		if err = docker.EmptyDir(ctx, attempts); err == nil {
			return nil
		}
	}
	return fmt.Errorf("remove the files of an earlier run, which belong to a container's user: %w; run sudo rm -rf %s",
		err, attempts)
}
