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
)

// ErrCrowded is returned when nobody can look into a job that has failed: those that run
// by now have the node's memory.
var ErrNoMemory = errors.New("the jobs that run on its node by now have all of the memory: try again when one has ended")

// reviver is an Executor that can keep the container of a job that has failed.
type reviver interface {
	Revive(ctx context.Context, t executor.Task, until time.Time) error
	EnterKept(ctx context.Context, t executor.Task) (io.ReadWriteCloser, error)
}

// maxKept is how many jobs that have failed a node keeps: the oldest goes for one more.
const maxRetained = 10

// keptJob is a job that has failed, and whose container and checkout stay for a while.
type retainedJob struct {
	Ref     fsm.AttemptRef `json:"ref"`
	Until   time.Time      `json:"until"`
	Memory  int64          `json:"memory"`  // bytes that it may use while somebody is inside
	Objects string         `json:"objects"` // the mirror that its checkout refers to

	shells  int
	evicted bool          // it goes before its time
	ready   chan struct{} // closed when its container runs, or can't
}

// keptJobs are those of this node, on the disk as well, the oldest first: whatever ends
// narwhal, none is forgotten, and none stays for longer.
type retainedJobs struct {
	path  string
	check chan struct{} // holds a token when the next to go may be another

	mu   sync.Mutex
	list []*retainedJob
}

// openKept reads the list. One that can't be read is as good as none: what it named is
// swept away like any other leftover.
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
		log.Warn("which failed jobs are kept can't be read: none is", "file", path, "error", err)
		k.list = nil
	}
	for _, j := range k.list {
		j.ready = make(chan struct{})
		close(j.ready)
	}
	return k
}

// write puts the list on the disk, under mu.
func (k *retainedJobs) write() error {
	data, err := json.Marshal(k.list)
	if err == nil {
		var f *os.File
		if f, err = replaceFile(k.path, data); f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("note which failed jobs are kept: %w", err)
	}
	return nil
}

func (k *retainedJobs) add(j *retainedJob) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.list = slices.DeleteFunc(k.list, func(old *retainedJob) bool { return old.Ref == j.Ref }) // noted before a crash
	k.list = append(k.list, j)
	for _, old := range k.list[:max(0, len(k.list)-maxRetained)] {
		k.evictLocked(old)
	}
	signal(k.check)
	return k.write()
}

// expire has one go now, under mu.
func (k *retainedJobs) evictLocked(j *retainedJob) {
	j.evicted = true
	signal(k.check)
}

// drop has one go before its time.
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

// over takes out those whose time is up, and says how long the next one has.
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

// admit lets somebody in where used, the memory of jobs that run, leaves room in offered.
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

// yield has those go in which somebody uses memory that jobs are to have, the oldest first.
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
