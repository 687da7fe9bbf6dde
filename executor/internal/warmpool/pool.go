// Package warmpool keeps started containers ready for the images that a node's jobs use. It decides which containers
// exist, and leaves their creation and removal to Containers.
//
// Invariant: at most one attempt claims a slot, and a claimed slot never becomes free again. No container runs two jobs.
//
// Start reading at Slot, then Pool.next.
package warmpool

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/executor/internal/netns"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// Slot holds a warm container: a running container whose supervisor is waiting for a job. The container's mount
// sources are in the slot's directory, which has the same layout as an attempt's directory.
//
//	creating ──▶ free ──▶ claimed ──▶ taken
//	    └─────────┴─────────┴──▶ discarded
//
// When a slot is claimed, its directory, which contains its Record, is renamed to the attempt's directory. When the
// slot is taken, the container gets the job's limits, then the attempt's name, and then the begin request. Recovery
// after a crash relies on that order:
//   - A container without the attempt's name has not begun the job.
//   - A running container with the name has begun if the journal says so.
//   - A stopped container with the name may or may not have begun.
type Slot struct {
	ID      string
	Key     Key
	dir     string // becomes the attempt's directory when the slot is claimed
	created time.Time

	// Set by Containers.Create.
	Container   string // container ID
	PID         int    // of the container's first process; 0 if unknown
	Fingerprint string // the settings that cannot be changed after creation
	Limits      container.Resources
	Namespace   *netns.Namespace       // nil if the container has its own
	Files       map[string]fs.FileInfo // mount sources, by absolute path or name in dir

	// Guarded by Pool.mu.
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

// Dir returns the slot's directory.
func (s *Slot) Dir() string { return s.dir }

// Key groups the jobs that can use the same warm container.
type Key struct {
	Image   string
	Objects string // the git object directory that the container mounts, if any
	// Mirrors is set instead of Objects if the container serves any repository. It is the path at which the container
	// gets the objects of its job.
	Mirrors string
	// Workflow is set for a workflow's job, which has other capabilities. Container is set if it also has "container",
	// which decides its user.
	Workflow, Container bool
	// AsRunner is set for a workflow's job whose steps run as the user runner, which has another home directory.
	AsRunner bool
	// Engine is set for a job with a private engine, which has more volumes.
	Engine bool
}

// KeyOf returns a job's key, without Objects, Mirrors and Engine.
func KeyOf(job *pipeline.Job) Key {
	switch {
	case job.Workflow == nil:
		return Key{Image: job.Image}
	case job.Container != nil:
		return Key{Image: job.Image, Workflow: true, Container: true}
	}
	return Key{Image: job.Image, Workflow: true, AsRunner: job.Workflow.AsRunner}
}

const (
	maxSlots = 4 // across all images
	// maxSlotAge is the age at which a free slot is replaced, before its supervisor stops waiting for a job.
	maxSlotAge = supervise.AwaitTimeout - 2*time.Minute
)

// Containers creates and removes the containers of slots.
type Containers interface {
	// Create creates the slot's directory and starts its container, with the image and the limits of job. It calls
	// Slot.WriteRecord before it starts the container.
	Create(ctx context.Context, s *Slot, job *pipeline.Job) error
	// Remove returns when the slot's container is gone. Create may have failed.
	Remove(ctx context.Context, s *Slot) error
}

// Config configures a Pool.
type Config struct {
	Dir        string // parent of the slots' directories; if it is empty, there are no slots
	HistoryDir string // holds the history of keys; if it is empty, none is stored
	PerKey     int    // number of slots for each recently used key
	Memory     int64  // the node's memory for jobs, in bytes; 0 means no limit
	Containers Containers
	// Detach returns the context for cleanup that must continue after ctx ends.
	Detach func(ctx context.Context) context.Context
	Log    *slog.Logger
}

// Pool holds this process's slots. Its loop runs from the first use of an image until the pool is closed.
type Pool struct {
	cfg    Config
	wakeup chan struct{}
	loop   sync.WaitGroup

	mu       sync.Mutex
	uses     map[Key]usage
	slots    map[string]*Slot
	running  map[fsm.AttemptRef]pipeline.Resources
	starts   int  // number of jobs that are starting
	creates  int  // number of those whose container the engine is creating
	disabled bool // see SetEnabled
	unsaved  bool // uses has changed since the history was stored
	stop     context.CancelFunc
	closed   bool
}

// New returns an empty pool.
func New(cfg Config) *Pool {
	if cfg.Dir == "" {
		cfg.PerKey = 0
	}
	return &Pool{
		cfg: cfg, wakeup: make(chan struct{}, 1),
		uses: make(map[Key]usage), slots: make(map[string]*Slot), running: make(map[fsm.AttemptRef]pipeline.Resources),
	}
}

// Claim claims a free slot that has one of the keys, if there is one, and renames the slot's directory to dir. The
// caller must call release, which discards the slot unless it was taken.
func (p *Pool) Claim(ref fsm.AttemptRef, dir string, keys ...Key) (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return func() {}
	}
	for _, s := range p.slots {
		if s.state != slotFree || !slices.Contains(keys, s.Key) {
			continue
		}
		if err := os.Rename(s.dir, dir); err != nil {
			p.cfg.Log.Debug("cannot claim warm container", "attempt", ref.String(), "error", err)
			return func() {}
		}
		s.state, s.ref, s.dir = slotClaimed, ref, dir
		return func() { p.release(s) }
	}
	return func() {}
}

func (p *Pool) release(s *Slot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.state == slotClaimed {
		s.state = slotDiscarded
		p.wake()
	}
}

// Discard marks a slot for removal. The pool's loop retries until it is gone.
func (p *Pool) Discard(s *Slot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.state = slotDiscarded
	p.wake()
}

// wake wakes up the pool's loop.
func (p *Pool) wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// Take marks the attempt's claimed slot as taken and returns it. It returns nil if the attempt has claimed none.
func (p *Pool) Take(ref fsm.AttemptRef) *Slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.slots {
		if s.state == slotClaimed && s.ref == ref {
			s.state = slotTaken
			return s
		}
	}
	return nil
}

// Keeps reports whether the slot with the given ID belongs to this process and is still needed.
func (p *Pool) Keeps(id string, keep func(fsm.AttemptRef) bool) bool {
	p.mu.Lock()
	s := p.slots[id]
	var state slotState
	var ref fsm.AttemptRef
	if s != nil {
		state, ref = s.state, s.ref
	}
	p.mu.Unlock()
	return state == slotCreating || state == slotFree || state != 0 && keep(ref)
}

// forget deletes a slot whose container has been removed.
func (p *Pool) forget(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.slots, id)
}
