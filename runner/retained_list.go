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
	"github.com/codepr/narwhal/internal/atomicfile"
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
	k := &retainedJobs{path: path, check: make(chan struct{}, 1)}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return k
	}
	if err == nil {
		err = json.Unmarshal(data, &k.list)
	}
	if err != nil {
		log.Warn("cannot read the list of retained failed jobs; discarding it", "file", path, "error", err)
		k.list = nil
	}
	for _, j := range k.list {
		j.ready = make(chan struct{})
		close(j.ready)
	}
	return k
}

// write persists the list. The caller holds mu.
func (k *retainedJobs) write() error {
	data, err := json.Marshal(k.list)
	if err == nil {
		err = atomicfile.Write(k.path, data)
	}
	if err != nil {
		return fmt.Errorf("write the list of retained failed jobs: %w", err)
	}
	return nil
}

func (k *retainedJobs) add(j *retainedJob) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list = slices.DeleteFunc(k.list, func(old *retainedJob) bool { return old.Ref == j.Ref }) // added before a crash
	k.list = append(k.list, j)
	for _, old := range k.list[:max(0, len(k.list)-maxRetained)] {
		k.evictLocked(old)
	}
	signal(k.check)
	return k.write()
}

// evictLocked marks a job for immediate removal. The caller holds mu.
func (k *retainedJobs) evictLocked(j *retainedJob) {
	j.evicted = true
	signal(k.check)
}

// evict marks a job for immediate removal.
func (k *retainedJobs) evict(j *retainedJob) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.evictLocked(j)
}

func (k *retainedJobs) all() []*retainedJob {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.list)
}

func (k *retainedJobs) find(match func(*retainedJob) bool) *retainedJob {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := slices.IndexFunc(k.list, match); i >= 0 {
		return k.list[i]
	}
	return nil
}

func (k *retainedJobs) has(ref fsm.AttemptRef) bool {
	return k.find(func(j *retainedJob) bool { return j.Ref == ref }) != nil
}

// removeExpired removes the expired and evicted jobs from the list. It returns them and the time until the next
// expiry.
func (k *retainedJobs) removeExpired(now time.Time) (removed []*retainedJob, next time.Duration, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	next = time.Hour
	k.list = slices.DeleteFunc(k.list, func(j *retainedJob) bool {
		left := j.Until.Sub(now)
		if left <= 0 || j.evicted {
			removed = append(removed, j)
			return true
		}
		next = min(next, left)
		return false
	})
	if len(removed) > 0 {
		err = k.write()
	}
	return removed, next, err
}

// acquireShell registers a shell in j. It returns ErrNoMemory unless j fits in capacity next to the memory used by
// running jobs and by other retained jobs with shells.
func (k *retainedJobs) acquireShell(j *retainedJob, used, capacity int64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, other := range k.list {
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

func (k *retainedJobs) releaseShell(j *retainedJob) {
	k.mu.Lock()
	defer k.mu.Unlock()
	j.shells--
}

// reclaimMemory evicts retained jobs with open shells, oldest first, until the running jobs fit in capacity.
func (k *retainedJobs) reclaimMemory(used, capacity int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, j := range k.list {
		if j.shells > 0 {
			used += j.Memory
		}
	}
	for _, j := range k.list {
		if used > capacity && j.shells > 0 {
			used -= j.Memory
			k.evictLocked(j)
		}
	}
}
