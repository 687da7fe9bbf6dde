package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/joblog"
)

// Logs provides the job logs stored on this node, for both running and finished attempts.
type Logs struct{ r *Runner }

// Logs returns the node's job logs. The result is safe for concurrent use.
func (r *Runner) Logs() Logs { return Logs{r} }

// Path returns the path of a log file, or ErrNoLog if this node does not have it.
func (l Logs) Path(job fsm.JobID, n int) (string, error) {
	ref := fsm.AttemptRef{Job: job, N: n, Token: fsm.Token{Epoch: l.Epoch(job, n)}}
	path := filepath.Join(l.r.dir(ref), logFile)
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("log of %s, attempt %d: %w", job, n, ErrNoLog)
	}
	return path, nil
}

// Epoch returns the epoch of the log that the other methods read: the latest in which this node ran an attempt with
// these numbers, and at least 1.
func (l Logs) Epoch(job fsm.JobID, n int) uint64 {
	latest := uint64(1)
	parent, name := filepath.Split(l.r.dir(fsm.AttemptRef{Job: job, N: n}))
	epochDirs, _ := fs.Glob(os.DirFS(parent), name+".*") // fails only for a malformed pattern
	for _, dir := range epochDirs {
		if epoch, err := strconv.ParseUint(dir[strings.LastIndexByte(dir, '.')+1:], 10, 64); err == nil {
			latest = max(latest, epoch)
		}
	}
	return latest
}

// Open returns a reader from a byte offset to the current end of the log.
func (l Logs) Open(job fsm.JobID, n int, offset int64) (*joblog.Reader, error) {
	path, err := l.Path(job, n)
	if err != nil {
		return nil, err
	}
	return joblog.Open(path, offset)
}

// Follow yields the lines from a byte offset on, including new lines as they are written, until the attempt ends or
// ctx is done.
func (l Logs) Follow(ctx context.Context, job fsm.JobID, n int, offset int64) (iter.Seq2[joblog.Line, error], error) {
	path, err := l.Path(job, n)
	if err != nil {
		return nil, err
	}
	return joblog.Follow(ctx, path, offset, l.Done(job, n)), nil
}

// Done returns a channel that is closed when this node has finished writing the attempt's log.
func (l Logs) Done(job fsm.JobID, n int) <-chan struct{} {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	var newest *attempt
	for ref, a := range l.r.attempts {
		if ref.Job == job && ref.N == n && (newest == nil || ref.Token.Epoch > newest.ref.Token.Epoch) {
			newest = a
		}
	}
	if newest != nil {
		return newest.done
	}
	done := make(chan struct{})
	close(done)
	return done
}

const (
	cleanupInterval   = 10 * time.Minute
	cleanupRetryDelay = 15 * time.Second
)

// cleanupLoop periodically removes the files that a crash left in attempt directories, and the logs that exceed the
// retention limits. It never touches a running attempt, or the log of an attempt whose outcome is not yet
// acknowledged.
func (r *Runner) cleanupLoop(ctx context.Context) error {
	ticker := time.NewTicker(cleanupInterval)
	defer ticker.Stop()
	for {
		r.cleanup(ctx, time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-r.removalFailed:
			r.awaitWritable(ctx)
		}
	}
}

// awaitWritable waits for at least cleanupRetryDelay, until the data directory can be written or ctx is done.
func (r *Runner) awaitWritable(ctx context.Context) {
	for backoff.Sleep(ctx, cleanupRetryDelay) {
		if unix.Access(r.cfg.Dir, unix.W_OK) == nil {
			return
		}
	}
}

func (r *Runner) cleanup(ctx context.Context, now time.Time) {
	root := filepath.Join(r.cfg.Dir, "attempts")
	entries, err := os.ReadDir(root)
	if err != nil {
		r.log.Warn("cannot list old job logs", "error", err)
		return
	}
	for _, e := range entries {
		if ctx.Err() != nil {
			return
		}
		if r.dirInUse(e.Name(), state.alive) {
			continue
		}
		dir := filepath.Join(root, e.Name())
		r.cleanDir(ctx, dir)
		if _, err := os.Stat(filepath.Join(dir, logFile)); errors.Is(err, fs.ErrNotExist) &&
			!r.dirInUse(e.Name(), func(state) bool { return true }) {
			r.remove(ctx, dir) // the log was sealed and moved to the blob store
		}
	}
	logs, err := r.storedLogs(ctx)
	if err != nil {
		r.log.Warn("cannot list old job logs", "error", err)
	}

	if r.cfg.Clock != nil {
		now = r.cfg.Clock.Settled()
	}
	for _, name := range expiredLogs(logs, now.Add(-r.cfg.LogAge), r.cfg.LogBytes, r.cfg.LogCount) {
		r.remove(ctx, filepath.Join(root, name))
	}
}

// storedLogs lists the directories of closed attempts. A closed attempt never reopens, so they are safe to delete.
func (r *Runner) storedLogs(ctx context.Context) (logs []storedLog, err error) {
	root := filepath.Join(r.cfg.Dir, "attempts")
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		info, err := e.Info()
		if err != nil || r.dirInUse(e.Name(), func(state) bool { return true }) {
			continue
		}
		logs = append(logs, storedLog{name: e.Name(), bytes: dirSize(filepath.Join(root, e.Name())), modified: info.ModTime()})
	}
	return logs, err
}

// dirEmptier is an executor that can delete files that belong to a job's user.
type dirEmptier interface {
	EmptyDir(ctx context.Context, dir string) error
}

func (r *Runner) remove(ctx context.Context, path string) {
	err := removeTree(path, r.trashDir())
	if e, ok := r.cfg.Executor.(dirEmptier); ok && errors.Is(err, fs.ErrPermission) {
		if err = e.EmptyDir(ctx, path); err == nil {
			err = removeTree(path, r.trashDir())
		}
	}
	if err != nil {
		r.log.Warn("cannot remove leftover files", "path", path, "error", err)
	}
	if errors.Is(err, syscall.EROFS) {
		signal(r.removalFailed)
	}
}

// dirInUse reports whether the named directory belongs to a retained job, or to an open attempt whose state
// satisfies match.
func (r *Runner) dirInUse(name string, match func(state) bool) bool {
	if r.retained.find(func(j *retainedJob) bool { return filepath.Base(r.dir(j.Ref)) == name }) != nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for ref, a := range r.attempts {
		if filepath.Base(r.dir(ref)) == name && match(a.state) {
			return true
		}
	}
	return false
}

type storedLog struct {
	name     string
	bytes    int64
	modified time.Time // modification time of the directory
}

// expiredLogs returns the directories to remove: those modified before the time oldest, and then the least recently
// modified of the rest until the size and count limits are met.
func expiredLogs(logs []storedLog, oldest time.Time, bytes int64, count int) []string {
	slices.SortFunc(logs, func(a, b storedLog) int { // newest first
		return cmp.Or(b.modified.Compare(a.modified), strings.Compare(b.name, a.name))
	})
	var out []string
	var sum int64
	for i, l := range logs {
		sum += l.bytes
		if i >= count || sum > bytes || l.modified.Before(oldest) {
			out = append(out, l.name)
		}
	}
	return out
}

// dirSize returns the disk space that a directory uses. Holes in sparse files do not count; otherwise a job could
// evict other jobs' logs by making its own log huge at no cost. Neither does a file that also has a hard link
// elsewhere, such as a mirror's pack.
func dirSize(dir string) int64 {
	var n int64
	links := make(map[uint64]int) // number seen so far, by inode
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // it is being removed
		}
		if info, err := d.Info(); err == nil {
			size := info.Size()
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				size = min(size, stat.Blocks*512)
				if !d.IsDir() && stat.Nlink > 1 {
					links[stat.Ino]++
					if links[stat.Ino] != int(stat.Nlink) {
						return nil
					}
				}
			}
			n += size
		}
		return nil
	})
	return n
}
