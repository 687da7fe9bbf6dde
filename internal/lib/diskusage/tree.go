package diskusage

// This file limits the size of directories. Few file systems can do that, so it measures them periodically, as the
// kubelet does.

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	minMeasureInterval = time.Second
	// measureIdleFactor is the ratio of the interval to the duration of the last measurement. It limits the cost for
	// a large directory, which counts toward the job's CPU time.
	measureIdleFactor  = 20
	maxMeasureInterval = 30 * time.Second // caps the interval when a busy disk makes measuring slow
	blockSize          = 512              // unit of st_blocks; see stat(2)
)

// Limit is the maximum size of the files under a directory.
type Limit struct {
	Dir   string
	Bytes int64
	// OneFileSystem leaves out the file systems that are mounted below Dir.
	OneFileSystem bool
}

// Watch waits until the limit is exceeded, and returns true. It returns false if ctx ends first.
func (l Limit) Watch(ctx context.Context) bool {
	for interval := minMeasureInterval; backoff.Sleep(ctx, interval); {
		start := time.Now()
		if l.Exceeded(ctx) {
			return true
		}
		interval = min(max(minMeasureInterval, measureIdleFactor*time.Since(start)), maxMeasureInterval)
	}
	return false
}

// Exceeded measures the directory once. It counts like du: holes are free, symbolic links are not followed, and hard
// links count once. It ignores files that disappear, are unreadable, or are not reached before ctx ends.
func (l Limit) Exceeded(ctx context.Context) bool {
	var used int64
	var root syscall.Stat_t
	_ = syscall.Lstat(l.Dir, &root) // the walk finds nothing if this fails
	hardLinked := make(map[uint64]bool)

	_ = filepath.WalkDir(l.Dir, func(path string, entry fs.DirEntry, walkErr error) error { // the callback never fails
		if used > l.Bytes || ctx.Err() != nil {
			return fs.SkipAll
		}

		var file syscall.Stat_t
		exists := walkErr == nil && syscall.Lstat(path, &file) == nil
		switch {
		case !exists || hardLinked[file.Ino]:
		case l.OneFileSystem && entry.IsDir() && file.Dev != root.Dev:
			return fs.SkipDir
		default:
			used += file.Blocks * blockSize
			if file.Nlink > 1 && !entry.IsDir() {
				hardLinked[file.Ino] = true
			}
		}
		return nil
	})
	return used > l.Bytes
}
