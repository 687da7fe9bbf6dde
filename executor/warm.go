package executor

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// A slot holds a warm container: a running container whose supervisor is waiting for a job. The container's mount
// sources are in the slot's directory, which has the same layout as an attempt's directory.
//
//	creating ──▶ free ──▶ claimed ──▶ taken
//	    └─────────┴─────────┴──▶ discarded
//
// When a slot is claimed, its directory, which contains slotFile, is renamed to the attempt's directory. When the
// slot is taken, the container gets the job's limits, then the attempt's name, and then the begin request. Recovery
// after a crash relies on that order:
//   - A container without the attempt's name has not begun the job.
//   - A running container with the name has begun if the journal says so.
//   - A stopped container with the name may or may not have begun.
type slot struct {
	id          string
	key         warmKey
	dir         string // becomes the attempt's directory when the slot is claimed
	container   string // container ID
	pid         int    // of the container's first process; 0 if unknown
	created     time.Time
	fingerprint string // the settings that cannot be changed after creation
	limits      container.Resources
	files       map[string]fs.FileInfo // mount sources, by absolute path or name in dir

	// Guarded by warmPool.mu.
	state slotState
	ref   fsm.AttemptRef // set when the slot is claimed
}

type slotState int

const (
	slotCreating slotState = iota + 1
	slotFree
	slotClaimed
	slotTaken
	slotDiscarded
)

// warmKey groups the jobs that can use the same warm container.
type warmKey struct{ image, objects string }

const (
	maxWarm = 4 // across all images
	// maxSlotAge is the age at which a free slot is replaced, before its supervisor stops waiting for a job.
	maxSlotAge = supervise.AwaitTimeout - 2*time.Minute
	slotFile   = "slot.json"
)

// slotSource is the checkout's directory within the attempt's directory. A warm container requires that location.
const slotSource = "src"

// slotNames lists the entries of a slot's directory that are mounted.
var slotNames = []string{slotSource, supervise.SpecFile, supervise.LogFile, supervise.JournalFile,
	supervise.InDir, supervise.OutDir, supervise.SocketsDir}

// warmPool holds this process's slots. Its loop runs from the first use of an image until the pool is closed.
type warmPool struct {
	dir      string             // parent of the slots' directories
	perKey   int                // 0 disables warm containers
	capacity pipeline.Resources // the node's resources for jobs; 0 means no limit
	wakeup   chan struct{}
	loop     sync.WaitGroup
	mu       sync.Mutex
	uses     map[warmKey]warmUse
	slots    map[string]*slot
	running  map[fsm.AttemptRef]pipeline.Resources
	starts   int  // number of Start calls in progress
	disabled bool // the host is short of resources; see Stock
	unsaved  bool // uses has changed since the history was stored
	stop     context.CancelFunc
	closed   bool
}

func newWarmPool(cfg DockerConfig) *warmPool {
	w := &warmPool{dir: cfg.WarmDir, perKey: cfg.Warm, capacity: cfg.Offer, wakeup: make(chan struct{}, 1),
		uses: make(map[warmKey]warmUse), slots: make(map[string]*slot), running: make(map[fsm.AttemptRef]pipeline.Resources)}
	if w.dir == "" {
		w.perKey = 0
	}
	return w
}

// warmKeyOf returns the job's key. ok is false if the job cannot use a warm container: for example, sidecars need a
// network and a cgroup that belong to the attempt.
func warmKeyOf(t Task) (key warmKey, ok bool) {
	if t.Work.Spec == nil || hasSidecars(t) || t.Workspace != filepath.Join(t.Dir, slotSource) {
		return key, false
	}
	if t.Work.CABundle != "" { // it is installed before the container starts
		return key, false
	}
	if p := jobProfile(t.Work.Spec); p.User != "" || p.host != nil { // these cannot be changed after creation
		return key, false
	}
	key.image = t.Work.Spec.Image
	if _, err := os.Stat(t.ObjectsDir); err == nil {
		key.objects = t.ObjectsDir
	}
	return key, true
}

// Prepare claims a suitable warm container for the attempt, if one is free. It must be called before the attempt's
// directory exists; a successful claim creates the directory. Calling Prepare is optional. The caller must call
// release after Start returns, or when it decides not to call Start.
func (d *Docker) Prepare(t Task) (release func()) {
	key, ok := warmKeyOf(t)
	if ok {
		key.image = d.expectedImage(t)
	}
	w := d.warm
	w.mu.Lock()
	defer w.mu.Unlock()
	if !ok || w.closed {
		return func() {}
	}
	for _, s := range w.slots {
		if s.state != slotFree || s.key != key {
			continue
		}
		if err := os.Rename(s.dir, t.Dir); err != nil {
			d.log.Debug("cannot claim warm container", "attempt", t.Ref.String(), "error", err)
			return func() {}
		}
		s.state, s.ref, s.dir = slotClaimed, t.Ref, t.Dir
		return func() { w.release(s) }
	}
	return func() {}
}

func (w *warmPool) release(s *slot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.state == slotClaimed {
		s.state = slotDiscarded
		w.wake()
	}
}

// discard marks a slot for removal. The pool's loop retries until it is gone.
func (w *warmPool) discard(s *slot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.state = slotDiscarded
	w.wake()
}

// wake wakes up the pool's loop.
func (w *warmPool) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// take marks the attempt's claimed slot as taken and returns it. It returns nil if the attempt has claimed none.
func (w *warmPool) take(ref fsm.AttemptRef) *slot {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.slots {
		if s.state == slotClaimed && s.ref == ref {
			s.state = slotTaken
			return s
		}
	}
	return nil
}

// keeps reports whether the slot with the given ID belongs to this process and is still needed.
func (w *warmPool) keeps(id string, keep func(fsm.AttemptRef) bool) bool {
	w.mu.Lock()
	s := w.slots[id]
	var state slotState
	var ref fsm.AttemptRef
	if s != nil {
		state, ref = s.state, s.ref
	}
	w.mu.Unlock()
	return state == slotCreating || state == slotFree || state != 0 && keep(ref)
}

// forget deletes a slot whose container has been removed.
func (w *warmPool) forget(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.slots, id)
}
