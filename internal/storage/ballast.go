package main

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
)

const (
	// ballastFile is room on the disk that a node takes while there is some, for its next
	// starts: they have to write, and what fills a disk is removed by nodes that are up.
	ballastFile  = "ballast"
	ballastBytes = 8 << 20
	startBytes   = 1 << 20          // of it, for a start; it writes less
	ballastEvery = 10 * time.Second // until it is tried again where there is no room
)

// lightenBallast gives up as much of the room as a start takes, where no other is left.
func lightenBallast(dir string, log *slog.Logger) error {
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
		log.Warn("the disk is full: the node starts in the room that it has kept for that", "file", path, "left", info.Size())
		err = os.Truncate(path, max(0, info.Size()-startBytes))
	}
	if err != nil {
		return fmt.Errorf("make room to start in: %w", err)
	}
	return nil
}

// writeUsingBallast writes a file that a starting node needs. If the disk has filled up since
// the node began to start, it frees part of the ballast in dir and writes the file again.
func writeUsingBallast(dir, path string, data []byte, log *slog.Logger) error {
	if err := os.WriteFile(path, data, 0o600); !errors.Is(err, unix.ENOSPC) {
		return err
	}
	if err := lightenBallast(dir, log); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// keepBallast takes the room as soon as there is some.
func (n *node) keepBallast(ctx context.Context) error {
	for ctx.Err() == nil {
		err := takeBallast(n.cfg.dataDir)
		if later := errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EINTR); !later {
			if err != nil {
				n.log.Warn("no room can be kept for the next start", "error", err)
			}
			<-ctx.Done()
			break
		}
		select {
		case <-time.After(ballastEvery):
		case <-ctx.Done():
		}
	}
	return nil
}

// takeBallast makes the file, or what it lacks, but not of the last room that there is.
func takeBallast(dir string) error {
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
