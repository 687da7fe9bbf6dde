// Package runner runs the job attempts that the leader assigns to this node. It tracks each attempt from its
// assignment until the leader acknowledges its outcome.
//
// Package sched decides where jobs run. The runner fetches commits through Checkout (package checkout) and runs
// steps through Executor (package executor).
//
// Invariants:
//
//   - An attempt is written to the on-disk ledger before it starts, and never starts twice.
//   - An outcome is written to the ledger before it is reported, and stays there until a leader acknowledges it.
//   - An outcome is reported only when its log is durable on a second node, or it says that the log has one copy.
//   - At most one attempt of a job is alive on this node.
//   - A superseded attempt reports nothing.
//
// Start reading at reconcile (reconcile.go), which makes the decisions. loop.go applies them, and attempt.go runs
// one attempt.
package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/workflow/actions"
	"github.com/codepr/narwhal/link"
)

// Runner runs the attempts assigned to one node.
type Runner struct {
	cfg          Config
	log          *slog.Logger
	ledger       *ledger
	outbox       *outbox
	lease        *lease
	planSlots    chan struct{} // semaphore for plan jobs
	archives     *archiveTransfer
	actions      *actions.Store
	disk         *diskMonitor
	treesTrimmed time.Time // used only by diskLoop
	hang         *hangDetector
	health       *healthMonitor
	images       *imageInventory
	retained     *retainedJobs

	wakeup         chan struct{} // signaled when the loop should reconcile
	resync         chan struct{} // signaled when the stream should reconnect
	attemptEnded   chan struct{} // signaled when an attempt has ended
	sweepNeeded    chan struct{} // signaled when an attempt may have left an orphan
	removalFailed  chan struct{} // signaled when a read-only disk has left files behind
	refusalChanged chan struct{} // signaled when the result of refusesJobs may have changed

	reservationConfirmed atomic.Bool // by the leader of the current stream

	noExec     atomic.Bool               // the last result of forbidsPrograms
	signaledAt atomic.Pointer[time.Time] // see ExpectShutdown

	leaderBeat        atomic.Int64 // the leader's heartbeat interval, in nanoseconds; 0 if unknown
	leaderBeatChanged chan struct{}
	syncedOnce        sync.Once
	synced            chan struct{} // closed when the first assignments arrive
	fatal             chan error    // receives a ledger error

	mu             sync.Mutex
	attempts       map[fsm.AttemptRef]*attempt // alive or ended
	releasing      map[fsm.AttemptRef]bool     // ended attempts whose container is about to be removed
	tombstones     map[fsm.JobID][]tombstone   // closed or dropped
	tombstoneOrder []fsm.JobID                 // the job of each tombstone, oldest first; at most maxClosed
	wanted         *link.Wanted                // nil until the current stream has sent assignments
	works          map[fsm.AttemptRef]*link.Work
	closing        bool

	saved map[fsm.AttemptRef]fsm.Outcome // the ledger's unacknowledged outcomes, from New until Run

	approvalKey []byte // derives the keys of manual steps; never given to a job

	attemptWG sync.WaitGroup // counts the attempt goroutines
}

type tombstone struct {
	ref   fsm.AttemptRef
	state state
}

// New opens the ledger in cfg.Dir and restores the attempts recorded in it. It starts nothing.
func New(cfg Config) (*Runner, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(cfg.Dir, "attempts"), 0o700); err != nil {
		return nil, fmt.Errorf("create attempts directory: %w", err)
	}
	var err error
	if cfg.Dir, err = filepath.Abs(cfg.Dir); err != nil {
		return nil, fmt.Errorf("resolve data directory: %w", err)
	}
	approvalKey, err := loadApprovalKey(cfg.Dir)
	if err != nil {
		return nil, err
	}
	l, truncated, err := openLedger(filepath.Join(cfg.Dir, "ledger"))
	if err != nil {
		return nil, err
	}
	if truncated > 0 {
		cfg.Log.Warn("truncated an incomplete record at the end of the ledger", "bytes", truncated)
	}
	r := &Runner{
		cfg: cfg, log: cfg.Log, ledger: l, approvalKey: approvalKey, outbox: newOutbox(), lease: newLease(cfg.Lease),
		planSlots: make(chan struct{}, cfg.Plans), wakeup: make(chan struct{}, 1), resync: make(chan struct{}, 1),
		synced: make(chan struct{}), fatal: make(chan error, 1), leaderBeatChanged: make(chan struct{}, 1),
		archives: &archiveTransfer{
			node: cfg.Node.ID, blobs: cfg.Blobs, caches: cfg.Caches, limits: cfg.Keep, log: cfg.Log, now: time.Now,
			hardLink: cfg.Node.Executor == "docker", // it mounts inputs read-only
			uploads:  make(chan fsm.CacheEntry, maxQueuedUploads), api: cfg.ActionsAPI, views: viewsOf(cfg.Executor),
		},
		attemptEnded: make(chan struct{}, 1), sweepNeeded: make(chan struct{}, 1), refusalChanged: make(chan struct{}, 1),
		removalFailed: make(chan struct{}, 1),
		images:        newImageInventory(cfg.Executor, cfg.Log.Warn),
		retained:      loadRetained(filepath.Join(cfg.Dir, "failed-jobs.json"), cfg.Log),
		actions:       actions.NewStore(filepath.Join(cfg.Dir, "actions")),
		releasing:     map[fsm.AttemptRef]bool{},
		saved:         map[fsm.AttemptRef]fsm.Outcome{},
		attempts:      map[fsm.AttemptRef]*attempt{}, tombstones: map[fsm.JobID][]tombstone{}, works: map[fsm.AttemptRef]*link.Work{},
	}
	r.disk = &diskMonitor{
		marks: cfg.Marks, filesystems: r.filesystems, measure: diskusage.Measure, running: r.Running, log: cfg.Log,
		cooldownUntil: map[string]time.Time{}, lowSpace: map[string]bool{}, full: map[string]bool{},
		paths: []string{cfg.Dir},
	}
	r.hang = &hangDetector{
		timeout: cfg.Lost, log: cfg.Log, notify: cfg.Hangs,
		enabled: func() bool { return r.Running() > 0 && cfg.Others() },
		probe:   func() error { return probeDisk(filepath.Join(cfg.Dir, "probe"), true) },
	}
	r.health = &healthMonitor{probe: r.probeHost, hangs: r.abandonPreparations, log: cfg.Log, changed: func() {
		signal(r.refusalChanged)
		signal(r.sweepNeeded) // for the containers that a hung engine could not remove
	}}
	if cfg.Probe != nil && r.probeDirectory() == nil { // the first hello precedes the first probe
		r.noExec.Store(r.forbidsPrograms())
	}
	if s, ok := cfg.Executor.(prewarmer); ok {
		r.disk.setPrewarm = s.Stock
	}
	if err := r.restore(l.state); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return r, nil
}

// restore loads the attempts that earlier runs of narwhal recorded in the ledger.
func (r *Runner) restore(saved *ledgerState) error {
	for _, c := range saved.closed {
		s := closed
		if c.Dropped {
			s = dropped
		}
		r.addTombstone(c.Ref, s)
		if err := r.migrateDir(c.Ref); err != nil {
			return err
		}
	}
	for _, e := range saved.entries() {
		if err := r.migrateDir(e.Ref); err != nil {
			return err
		}
		a := newAttempt(e.Ref, e.Work)
		a.fenceGrace = cmp.Or(e.FenceGrace, r.cfg.FenceGrace)
		// A host crash may have lost the Started record. An attempt accepted before the last boot must therefore be
		// assumed to have started.
		a.rebooted = e.Boot != "" && e.Boot != r.cfg.Boot
		a.mayHaveStarted = e.Started || a.rebooted
		r.attempts[e.Ref] = a
		if e.Outcome == nil && (e.Boot == "" || e.Boot != r.cfg.Boot) {
			r.cfg.Copies.Torn(filepath.Join(r.dir(e.Ref), logFile))
		}
		if e.Outcome != nil {
			a.state = ended
			close(a.done)
			r.saved[e.Ref] = truncateOutcome(*e.Outcome) // an older release may have stored an oversized outcome
		}
	}
	return nil
}

// Run runs the leader's assignments until ctx is done or the ledger fails. It then stops the running jobs, or leaves
// them for adoption, and waits up to Config.Farewell for the leader to acknowledge their outcomes. It returns after
// all its goroutines have exited.
func (r *Runner) Run(ctx context.Context) error {
	r.lease.startAdoptionGrace(time.Now())
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// Streams and attempts outlive ctx by up to Config.Farewell.
	attemptCtx, endStreams := context.WithCancel(context.WithoutCancel(ctx))
	defer endStreams()
	var streams errgroup.Group
	streams.Go(func() error { return r.cfg.Leader.Run(attemptCtx, r.session) })

	if err := removeTree(r.trashDir(), r.trashDir()+".old"); err != nil { // left by a crash
		r.log.Warn("cannot remove leftover files", "error", err)
	}
	r.adopt(attemptCtx)
	r.reportSaved(attemptCtx)
	r.sealFinishedLogs()
	g, gctx := errgroup.WithContext(ctx)
	loopEnded := make(chan struct{})
	g.Go(func() error {
		defer close(loopEnded)
		return r.loop(gctx, attemptCtx)
	})
	g.Go(func() error { return r.watchLease(gctx) })
	g.Go(func() error { return r.sweep(gctx) })
	g.Go(func() error { return r.cleanupLoop(gctx) })
	g.Go(func() error { return r.expireRetainedLoop(gctx) })
	g.Go(func() error { return r.archives.uploadLoop(gctx) })
	g.Go(func() error { return r.diskLoop(gctx) })
	g.Go(func() error { return r.hang.run(gctx) })
	if r.cfg.Probe != nil {
		g.Go(func() error { return r.health.run(gctx) })
	}
	g.Go(func() error {
		defer r.cfg.OnStop()
		select {
		case <-gctx.Done():
			return nil
		case err := <-r.fatal:
			return err
		}
	})

	// A sweep can last until the timeout of OnStop, which would fail the attempts that are starting and not yet detached.
	<-loopEnded
	last := errors.Is(context.Cause(ctx), link.ErrRefused) // no restart follows
	r.shutdown(attemptCtx, r.cfg.LeaveRunning && !last)
	err := g.Wait()
	r.attemptWG.Wait()
	if last {
		for _, retained := range r.retained.all() {
			r.retained.evict(retained)
		}
		r.expireRetained(attemptCtx)
	}
	endStreams()
	return errors.Join(err, streams.Wait(), r.ledger.close())
}

// sealFinishedLogs passes the logs of attempts that finished before this start to the log replicator.
func (r *Runner) sealFinishedLogs() {
	r.mu.Lock()
	defer r.mu.Unlock()
	seal := func(ref fsm.AttemptRef) {
		path := filepath.Join(r.dir(ref), logFile)
		if _, err := os.Stat(path); err == nil {
			r.cfg.Copies.Over(ref, path)
		}
	}
	for ref, a := range r.attempts {
		if !a.state.alive() {
			seal(ref)
		}
	}
	for _, tombstones := range r.tombstones {
		for _, t := range tombstones {
			seal(t.ref)
		}
	}
}

// Running returns the number of attempts that are alive.
func (r *Runner) Running() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for _, a := range r.attempts {
		if a.state.alive() {
			n++
		}
	}
	return n
}

// shutdown stops the running attempts, or detaches from them if leaveRunning is set. It waits up to Config.Farewell
// for the leader to acknowledge all reports.
func (r *Runner) shutdown(ctx context.Context, leaveRunning bool) {
	r.mu.Lock()
	r.closing = true
	for _, a := range r.attempts {
		switch {
		case !a.state.alive():
		case leaveRunning: // jobs that have not started yet start after the restart
			a.detach(errDetached)
		default:
			a.requestStop(shuttingDown, r.cfg.Farewell/2)
		}
	}
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Farewell)
	defer cancel()
	for ctx.Err() == nil && (r.stopping() || !r.outbox.empty()) {
		select {
		case <-ctx.Done():
		case <-r.wakeup:
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() {
			a.detach(errDetached) // the next start determines its outcome
		}
	}
}

// stopping reports whether shutdown is still waiting for an attempt to stop.
func (r *Runner) stopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() && a.ctx.Err() == nil {
			return true
		}
	}
	return false
}

// sweep removes orphaned containers and processes. The ledger is enough to identify orphans, because nothing starts
// before it is recorded there. A sweep runs:
//
//   - at startup, and when the first assignments arrive;
//   - after sweepStartupDelay, when the container engine has finished any requests from before the restart;
//   - when an attempt may have left an orphan;
//   - every sweepInterval.
func (r *Runner) sweep(ctx context.Context) error {
	synced := r.synced
	late := time.NewTimer(sweepStartupDelay)
	defer late.Stop()
	for ctx.Err() == nil {
		next := sweepInterval
		if err := r.cfg.Executor.Sweep(ctx, r.inUse); err != nil && ctx.Err() == nil {
			r.log.Warn("cannot remove orphaned jobs; retrying", "error", err)
			next = sweepRetryDelay
		}
		wait := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-wait.C:
		case <-late.C:
		case <-synced:
			synced = nil // only once
		case <-r.sweepNeeded:
		}
		wait.Stop()
	}
	return nil
}

const (
	sweepInterval     = time.Hour
	sweepStartupDelay = 30 * time.Second
	sweepRetryDelay   = 10 * time.Second
)

// inUse reports whether an attempt is alive, retained or being released, so that the sweep must not remove it.
func (r *Runner) inUse(ref fsm.AttemptRef) bool {
	if r.retained.has(ref) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.attempts[ref]
	return a != nil && a.state.alive() || r.releasing[ref]
}

// wake makes the loop reconcile.
func (r *Runner) wake() { signal(r.wakeup) }

// signal does a non-blocking send on a channel of capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// fail makes Run return err. It is called when the ledger can no longer be written.
func (r *Runner) fail(err error) {
	select {
	case r.fatal <- err:
	default:
	}
}
