package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// ErrNoMemory is returned by Enter when running jobs have reserved the memory that a shell in a retained job would
// need.
var ErrNoMemory = errors.New("running jobs have reserved the node's memory; try again when one has finished")

// reviver is an Executor that can retain the container of a failed job and restart it for shells.
type reviver interface {
	Revive(ctx context.Context, t executor.Task, until time.Time) error
	EnterKept(ctx context.Context, t executor.Task) (io.ReadWriteCloser, error)
}

// maxRetained is the number of failed jobs that a node retains. Beyond it, the oldest is evicted.
const maxRetained = 10

// retainedJob is a failed job whose container and workspace are kept for debugging.
type retainedJob struct {
	Ref     fsm.AttemptRef `json:"ref"`
	Until   time.Time      `json:"until"`
	Memory  int64          `json:"memory"`  // bytes that it may use while a shell is open
	Objects string         `json:"objects"` // the mirror object directory that its workspace uses

	shells  int
	evicted bool          // remove it before Until
	ready   chan struct{} // closed when its container has started, or failed to start
}

// retainedJobs lists the node's retained jobs, oldest first. The list is persisted, so that a restart or crash
// neither forgets a job nor extends its retention.
type retainedJobs struct {
	path  string
	check chan struct{} // signaled when the next expiry may have changed

	mu   sync.Mutex
	list []*retainedJob
}

// loadRetained reads the list. An unreadable file counts as empty; the sweep then removes its containers as orphans.
func loadRetained(path string, log *slog.Logger) *retainedJobs {
	rj := &retainedJobs{path: path, check: make(chan struct{}, 1)}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return rj
	}
	if err == nil {
		err = json.Unmarshal(data, &rj.list)
	}
	if err != nil {
		log.Warn("cannot read the list of retained failed jobs; discarding it", "file", path, "error", err)
		rj.list = nil
	}
	for _, j := range rj.list {
		j.ready = make(chan struct{})
		close(j.ready)
	}
	return rj
}

// write persists the list. The caller holds mu.
func (rj *retainedJobs) write() error {
	data, err := json.Marshal(rj.list)
	if err == nil {
		err = atomicfile.Write(rj.path, data)
	}
	if err != nil {
		return fmt.Errorf("write the list of retained failed jobs: %w", err)
	}
	return nil
}

func (rj *retainedJobs) add(j *retainedJob) error {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	rj.list = slices.DeleteFunc(rj.list, func(old *retainedJob) bool { return old.Ref == j.Ref }) // added before a crash
	rj.list = append(rj.list, j)
	for _, old := range rj.list[:max(0, len(rj.list)-maxRetained)] {
		rj.evictLocked(old)
	}
	signal(rj.check)
	return rj.write()
}

// evictLocked marks a job for immediate removal. The caller holds mu.
func (rj *retainedJobs) evictLocked(j *retainedJob) {
	j.evicted = true
	signal(rj.check)
}

// evict marks a job for immediate removal.
func (rj *retainedJobs) evict(j *retainedJob) {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	rj.evictLocked(j)
}

func (rj *retainedJobs) all() []*retainedJob {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	return slices.Clone(rj.list)
}

func (rj *retainedJobs) find(match func(*retainedJob) bool) *retainedJob {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	if i := slices.IndexFunc(rj.list, match); i >= 0 {
		return rj.list[i]
	}
	return nil
}

func (rj *retainedJobs) has(ref fsm.AttemptRef) bool {
	return rj.find(func(j *retainedJob) bool { return j.Ref == ref }) != nil
}

// removeExpired removes the expired and evicted jobs from the list. It returns them and the time until the next
// expiry.
func (rj *retainedJobs) removeExpired(now time.Time) (removed []*retainedJob, next time.Duration, err error) {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	next = time.Hour
	rj.list = slices.DeleteFunc(rj.list, func(j *retainedJob) bool {
		left := j.Until.Sub(now)
		if left <= 0 || j.evicted {
			removed = append(removed, j)
			return true
		}
		next = min(next, left)
		return false
	})
	if len(removed) > 0 {
		err = rj.write()
	}
	return removed, next, err
}

// acquireShell registers a shell in j. It returns ErrNoMemory unless j fits in capacity next to the memory used by
// running jobs and by other retained jobs with shells.
func (rj *retainedJobs) acquireShell(j *retainedJob, used, capacity int64) error {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	for _, other := range rj.list {
		if other.shells > 0 && other != j {
			used += other.Memory
		}
	}
	if used+j.Memory > capacity {
		return ErrNoMemory
	}
	j.shells++
	return nil
}

func (rj *retainedJobs) releaseShell(j *retainedJob) {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	j.shells--
}

// reclaimMemory evicts retained jobs with open shells, oldest first, until the running jobs fit in capacity.
func (rj *retainedJobs) reclaimMemory(used, capacity int64) {
	rj.mu.Lock()
	defer rj.mu.Unlock()
	for _, j := range rj.list {
		if j.shells > 0 {
			used += j.Memory
		}
	}
	for _, j := range rj.list {
		if used > capacity && j.shells > 0 {
			used -= j.Memory
			rj.evictLocked(j)
		}
	}
}
