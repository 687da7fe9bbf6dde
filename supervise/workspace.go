package supervise

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// errDiskLimit ends a job whose workspace has outgrown Task.DiskBytes.
var errDiskLimit = errors.New("the workspace has outgrown the job's disk limit")

// A workspace is measured, as a kubelet does it, since few file systems can bound a folder.
const (
	minMeasureInterval = time.Second
	// measureRest is how many times as long as it took to measure a large one it is left alone:
	// the processor time is the job's.
	measureIdleFactor  = 20
	maxMeasureInterval = 30 * time.Second // a busy disk makes it slow just when it matters
	blockSize          = 512              // of st_blocks: see stat(2)
)

// withinDisk runs steps, and stops them when the workspace has become too large. One that is so
// at their end fails the job, too: its result is not to depend on when somebody looked.
func (r *run) withDiskLimit(ctx context.Context, steps func(context.Context) exitResult) exitResult {
	if r.task.DiskBytes == 0 {
		return steps(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop(nil)
	fits := func() bool {
		over := diskUsageExceeds(ctx, r.task.Dir, r.task.DiskBytes)
		if over {
			stop(fmt.Errorf("%w of %s: raise resources.disk", errDiskLimit, r.task.DiskLimit))
		}
		return !over
	}
	if !fits() { // rather than end a step that has just begun
		return stoppedResult(ctx)
	}
	watching.Go(func() {
		for interval := minMeasureInterval; sleep(ctx, interval); {
			start := time.Now()
			if !fits() {
				return
			}
			interval = min(max(minMeasureInterval, measureIdleFactor*time.Since(start)), maxMeasureInterval)
		}
	})
	res := steps(ctx)
	if passed(res) && (!fits() || errors.Is(context.Cause(ctx), errDiskLimit)) {
		return stoppedResult(ctx)
	}
	return res
}

// takesMore reports whether what lies below dir takes more than limit bytes of the disk, as du
// counts them: holes take none, no link is followed, and a file with several names counts once.
// What goes meanwhile, can't be read, or is not reached before ctx ends counts as nothing.
func diskUsageExceeds(ctx context.Context, dir string, limit int64) bool {
	var used int64
	seen := make(map[uint64]bool)                                                         // inodes with several names
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, walkErr error) error { // which returns no error
		if used > limit || ctx.Err() != nil {
			return fs.SkipAll
		}
		var file syscall.Stat_t
		if walkErr == nil && syscall.Lstat(path, &file) == nil && !seen[file.Ino] {
			used += file.Blocks * blockSize
			if file.Nlink > 1 && !entry.IsDir() {
				seen[file.Ino] = true
			}
		}
		return nil
	})
	return used > limit
}
