package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// The ballast is a file that reserves disk space for the next starts of a node or worker. It must write files to start,
// and can evict data from a full disk only once it is running.
const (
	ballastFile          = "ballast"
	ballastBytes         = 8 << 20
	startBytes           = 1 << 20 // released for one start, which writes less than this
	ballastRetryInterval = 10 * time.Second
)

// ShrinkBallast frees enough of the ballast in dir for one start, if the disk is full.
func ShrinkBallast(dir string, log *slog.Logger) error {
	path := filepath.Join(dir, ballastFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var free uint64
	if err == nil {
		free, err = freeBytes(dir)
	}
	if err == nil && free < startBytes {
		log.Warn("the disk is full; using reserved space to start", "file", path, "left", info.Size())
		err = os.Truncate(path, max(0, info.Size()-startBytes))
	}
	if err != nil {
		return fmt.Errorf("free reserved disk space: %w", err)
	}
	return nil
}

// WriteUsingBallast writes a file that a starting node needs. If the disk has filled up since the node began to start, it
// frees part of the ballast in dir and writes the file again.
func WriteUsingBallast(dir, path string, data []byte, log *slog.Logger) error {
	if err := os.WriteFile(path, data, 0o600); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	if err := ShrinkBallast(dir, log); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// KeepBallast allocates the ballast in dir as soon as the disk has space for it, and then waits until ctx is done.
func KeepBallast(ctx context.Context, dir string, log *slog.Logger) error {
	for ctx.Err() == nil {
		err := AllocateBallast(dir)
		if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EINTR) {
			backoff.Sleep(ctx, ballastRetryInterval)
			continue
		}
		if err != nil {
			log.Warn("cannot reserve disk space for the next start", "error", err)
		}
		<-ctx.Done()
	}
	return nil
}

// AllocateBallast creates the ballast in dir, or grows it to its full size. It returns ENOSPC rather than use up the last
// free space.
func AllocateBallast(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, ballastFile), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && info.Size() < ballastBytes {
		var free uint64
		if free, err = freeBytes(dir); err == nil && free < 2*ballastBytes {
			err = unix.ENOSPC
		}
		if err == nil {
			err = unix.Fallocate(int(f.Fd()), 0, 0, ballastBytes)
		}
	}
	return errors.Join(err, f.Close())
}

func freeBytes(dir string) (uint64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(dir, &disk)
	return disk.Bavail * uint64(disk.Bsize), err
}
