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

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// errDiskLimit is the cause that stops a job whose workspace exceeds Task.DiskBytes.
var errDiskLimit = errors.New("exceeded the job's disk limit")

// Few file systems can limit the size of a directory, so the supervisor measures the workspace periodically, as the
// kubelet does.
const (
	minMeasureInterval = time.Second
	// measureIdleFactor is the ratio of the interval to the duration of the last measurement. It limits the cost for
	// a large workspace, which counts toward the job's CPU time.
	measureIdleFactor  = 20
	maxMeasureInterval = 30 * time.Second // caps the interval when a busy disk makes measuring slow
	blockSize          = 512              // unit of st_blocks; see stat(2)
)

// withDiskLimit runs steps, and stops them if dir, which messages call label, exceeds the limit. It checks again at the
// end, so that the result does not depend on when the last measurement happened.
func (t *Task) withDiskLimit(ctx context.Context, dir, label string, steps func(context.Context) exitResult) exitResult {
	if t.DiskBytes == 0 {
		return steps(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop(nil)
	fits := func() bool {
		over := diskUsageExceeds(ctx, dir, t.DiskBytes)
		if over {
			advice := jobspec.RaiseAdvice("disk", t.Workflow != nil)
			stop(fmt.Errorf("%s %w of %s; %s", label, errDiskLimit, t.DiskLimit, advice))
		}
		return !over
	}
	if !fits() { // check first, instead of killing a step that has just started
		return stoppedResult(ctx)
	}
	watching.Go(func() {
		for interval := minMeasureInterval; backoff.Sleep(ctx, interval); {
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

// diskUsageExceeds reports whether the files under dir use more than limit bytes. It counts like du: holes are free,
// symbolic links are not followed, and hard links count once. It ignores files that disappear, are unreadable, or
// are not reached before ctx ends.
func diskUsageExceeds(ctx context.Context, dir string, limit int64) bool {
	var used int64
	seen := make(map[uint64]bool)                                                         // inodes with several hard links
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, walkErr error) error { // the callback never fails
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
