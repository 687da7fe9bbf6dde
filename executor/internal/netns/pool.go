// Package netns lets jobs reuse network namespaces. The engine needs about as long to connect a container to a network
// as for the rest of its start. A holder is an idle container on the node's shared network, and the containers of one
// job at a time join its namespace.
//
// Invariant: a job gets a namespace only if no container of an earlier job exists in it, and none of their sockets. A
// job has no capability to change addresses, routes or firewall rules, but its traffic leaves traces, such as counters,
// cached peer addresses and the host's connection tracking. Once a packet has been sent, even on loopback, the
// namespace therefore serves only the scope that sent it.
//
// Start reading at Pool.Take, then Pool.reconcile.
package netns

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
)

const (
	maxHolders = 8
	// idleTimeout is how long a free holder stays. It outlasts a job's closed connections, which stay in TIME_WAIT for a
	// minute.
	idleTimeout = 2 * time.Minute
	// maxAge limits how long jobs get the DNS settings that the host had when a holder started.
	maxAge = 10 * time.Minute
)

// Config configures a Pool.
type Config struct {
	API     *client.Client
	Scope   label.Scope
	Command []string      // runs until the container is stopped
	Mounts  []mount.Mount // all files that Command needs
	// Network returns the name of the node's shared network.
	Network func(context.Context) (string, error)
	// Detach returns the context for a request that must continue after ctx ends.
	Detach func(ctx context.Context) context.Context
	Log    *slog.Logger
}

// state is the state of a namespace.
//
//	creating ──▶ free ──▶ taken ──▶ used
//	    │         │ ▲────────────────┘
//	    └─────────┴──▶ discarded
type state int

const (
	creating state = iota + 1
	free
	taken // the caller of Take is creating containers in it
	used  // it becomes free when the engine has no container in it
	discarded
)

// Namespace is the network namespace of a holder.
type Namespace struct {
	name    string
	id      string    // of the holder
	created time.Time // zero for the holder of an earlier process, and after Retire
	process *process  // nil for the holder of an earlier process
	initial usage
	files   map[string][]byte // by name; see networkFiles

	// Guarded by Pool.mu.
	state     state
	scope     string // of the latest job; empty if there was none
	freeSince time.Time
}

// Pool holds a node's namespaces. It creates them for jobs that follow each other closely.
type Pool struct {
	Limit int // the maximum number of holders; it must not change after the first Take

	cfg         Config
	wakeup      chan struct{}
	loop        sync.WaitGroup
	creations   sync.WaitGroup
	reconciling sync.Mutex
	imageMu     sync.Mutex // held while the image is created, removed or given to a new holder

	mu          sync.Mutex
	changed     sync.Cond // signaled when a namespace becomes free, or its creation fails
	byName      map[string]*Namespace
	latestJob   time.Time // the latest call of Take for a job
	failedAt    time.Time // the latest failure to create a holder
	wanted      int       // number of holders to create
	waiting     int       // number of callers in awaitFree
	starting    int       // number of jobs that have called Take, but not done
	disabled    bool      // see SetEnabled
	unsupported bool      // narwhal cannot examine a holder on this host
	closed      bool
	stop        context.CancelFunc // nil until the loop runs
}

// New returns an empty pool. It does not contact the engine.
func New(cfg Config) *Pool {
	p := &Pool{Limit: maxHolders, cfg: cfg, wakeup: make(chan struct{}, 1), byName: make(map[string]*Namespace)}
	p.changed.L = &p.mu
	return p
}

// Take returns a namespace for a job of the given scope, or nil if none is free. With an empty scope, it returns one
// that suits any job, and the caller must call Assign before a job runs in it.
//
// If another job is starting, a job without a free namespace waits for one. The engine connects containers one
// at a time, so in a burst each connection should serve several jobs. A job that starts alone is faster with a network of
// its own, and a holder is created after it.
//
// The caller must call done when it has created its containers, or has failed to. After that, no container may join
// the namespace. It returns to the pool when they have been removed.
func (p *Pool) Take(ctx context.Context, scope string) (ns *Namespace, done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	frequent := scope != "" && now.Sub(p.latestJob) < idleTimeout
	inBurst := p.starting > 0
	if scope != "" {
		p.latestJob = now
		p.starting++
	}

	ns = p.choose(scope, now)
	if ns == nil && inBurst {
		ns = p.awaitFree(ctx, scope)
	}
	if ns != nil {
		ns.state, ns.scope = taken, scope
	}

	return ns, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if scope != "" {
			p.starting--
		}
		switch {
		case ns != nil:
			ns.state = used
		case frequent: // only now, because a starting job has priority at the engine
			p.wanted++
		default:
			return
		}
		p.start(ctx)
	}
}

// awaitFree returns the next namespace that becomes free, and creates one unless enough are being created. It returns
// nil if no more are being created, or if ctx ends. The caller holds p.mu, which is released during the wait.
func (p *Pool) awaitFree(ctx context.Context, scope string) *Namespace {
	p.waiting++
	defer func() { p.waiting-- }()

	if p.countCreating() < p.waiting {
		if !p.hasRoom() {
			return nil
		}
		added := p.newNamespace()
		p.start(ctx)
		p.creations.Go(func() { p.add(ctx, added) })
	}

	defer context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.changed.Broadcast()
	})()
	for p.countCreating() > 0 && ctx.Err() == nil {
		p.changed.Wait()
		if ns := p.choose(scope, time.Now()); ns != nil {
			return ns
		}
	}
	return nil
}

// choose returns a free namespace for a scope, or nil. It prefers one that suits no other scope.
func (p *Pool) choose(scope string, now time.Time) (best *Namespace) {
	for _, ns := range p.byName {
		if ns.state != free || !p.expiry(ns).After(now) {
			continue
		}
		switch current, err := ns.process.usage(); {
		case err != nil: // the holder has exited
			ns.state = discarded
			p.Wake()
		case current == ns.initial:
			best = ns
		case current.sockets == ns.initial.sockets && scope != "" && scope == ns.scope:
			return ns
		}
	}
	return best
}

// expiry returns the time at which a free namespace is removed. The caller holds p.mu.
func (p *Pool) expiry(ns *Namespace) time.Time {
	if p.disabled || p.closed {
		return time.Time{}
	}
	return ns.freeSince.Add(min(idleTimeout, ns.created.Add(maxAge).Sub(ns.freeSince)))
}

// Assign records the scope of the job that runs in a namespace which was taken without one.
func (p *Pool) Assign(ns *Namespace, scope string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ns.scope = scope
}

// Retire keeps later jobs out of the namespace of a holder, because its job has changed it.
func (p *Pool) Retire(holder string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ns := range p.byName {
		if ns.state != creating && ns.id == holder {
			ns.created = time.Time{}
		}
	}
}

// Free returns the IDs of the holders that no job uses.
func (p *Pool) Free() (ids []string) {
	for _, ns := range p.inState(free) {
		ids = append(ids, ns.id)
	}
	return ids
}

// Wake tells the pool that a container was removed, which may have freed a namespace.
func (p *Pool) Wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// SetEnabled enables or disables the pool. A disabled pool removes its free holders and creates none.
func (p *Pool) SetEnabled(enabled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disabled = !enabled
	p.Wake()
}
