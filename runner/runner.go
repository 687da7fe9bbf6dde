// Package runner is what this node runs: it keeps the node's attempts, from the
// leader's wish to the leader's acknowledgement of how each ended.
//
// It doesn't decide what runs where (package sched), how a commit gets here
// (package checkout) or what a container is (package executor): the latter two
// it drives through Checkout and Executor.
//
// Invariants: an attempt is in the ledger, on the disk, before anything of it
// is started, and is never started twice; its outcome is there before a leader
// hears of it, and stays until one has answered; of one job at most one attempt
// is alive here; one that has been superseded reports nothing.
//
// Start reading at reconcile (reconcile.go), which decides, then at the loop
// around it (loop.go) and at an attempt's life (attempt.go).
package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// Runner is a node's runner.
type Runner struct {
	cfg       Config
	log       *slog.Logger
	ledger    *ledger
	outbox    *outbox
	lease     *lease
	planSlots chan struct{} // a token for each plan at work
	archives  *archiveTransfer
	disk      *diskMonitor
	hang      *hangDetector
	images    *imageInventory
	retained  *retainedJobs

	wakeup          chan struct{} // holds a token when there may be something to decide
	resync          chan struct{} // holds a token when the stream should be dialled again
	attemptEnded    chan struct{} // holds a token when an attempt has ended
	sweepNeeded     chan struct{} // holds a token when one may have left something behind
	diskFullChanged chan struct{} // holds a token when the disk has become full, or has room again
	syncedOnce      sync.Once
	synced          chan struct{} // closed with the first wish of a leader
	fatal           chan error    // holds the ledger's failure

	mu             sync.Mutex
	attempts       map[fsm.AttemptRef]*attempt // alive or ended
	tombstones     map[fsm.JobID][]tombstone   // closed or dropped
	tombstoneOrder []fsm.JobID                 // of graves, oldest first; maxClosed at most
	wanted         *link.Wanted                // nil until a stream has said
	works          map[fsm.AttemptRef]*link.Work
	closing        bool

	approvalKey []byte // no job's: the keys to manual steps are made of it

	attemptWG sync.WaitGroup // attempts' goroutines
}

type tombstone struct {
	ref   fsm.AttemptRef
	state state
}

// New opens the ledger in cfg.Dir and takes over what it says. It starts
// nothing.
func New(cfg Config) (*Runner, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(cfg.Dir, "attempts"), 0o700); err != nil {
		return nil, fmt.Errorf("make attempts folder: %w", err)
	}
	var err error
	if cfg.Dir, err = filepath.Abs(cfg.Dir); err != nil {
		return nil, fmt.Errorf("find data directory: %w", err)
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
		cfg.Log.Warn("ledger had a torn end, cut off", "bytes", truncated)
	}
	r := &Runner{
		cfg: cfg, log: cfg.Log, ledger: l, approvalKey: approvalKey, outbox: newOutbox(), lease: newLease(cfg.Lease),
		planSlots: make(chan struct{}, cfg.Plans), wakeup: make(chan struct{}, 1), resync: make(chan struct{}, 1),
		synced: make(chan struct{}), fatal: make(chan error, 1),
		archives: &archiveTransfer{
			node: cfg.Node.ID, blobs: cfg.Blobs, caches: cfg.Caches, limits: cfg.Keep, log: cfg.Log, now: time.Now,
			hardLink: cfg.Node.Executor == "docker", // which mounts them read-only
		},
		attemptEnded: make(chan struct{}, 1), sweepNeeded: make(chan struct{}, 1), diskFullChanged: make(chan struct{}, 1),
		images:   newImageInventory(cfg.Executor, cfg.Log.Warn),
		retained: loadRetained(filepath.Join(cfg.Dir, "failed-jobs.json"), cfg.Log),
		attempts: map[fsm.AttemptRef]*attempt{}, tombstones: map[fsm.JobID][]tombstone{}, works: map[fsm.AttemptRef]*link.Work{},
	}
	r.disk = &diskMonitor{
		marks: cfg.Marks, filesystems: r.filesystems, measure: measureDisk, running: r.Running, log: cfg.Log,
		cooldownUntil: map[string]time.Time{}, lowSpace: map[string]bool{}, full: map[string]bool{},
	}
	r.hang = &hangDetector{
		timeout: cfg.Lost, log: cfg.Log, notify: cfg.Hangs,
		enabled: func() bool { return r.Running() > 0 && cfg.Others() },
		probe:   func() error { return probeDisk(filepath.Join(cfg.Dir, "probe")) },
	}
	if s, ok := cfg.Executor.(prewarmer); ok {
		r.disk.setPrewarm = s.Stock
	}
	if err := r.restore(l.state); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return r, nil
}

// takeOver has the attempts that earlier starts of this node have written down.
func (r *Runner) restore(b *ledgerState) error {
	for _, c := range b.closed {
		s := closed
		if c.Dropped {
			s = dropped
		}
		r.addTombstone(c.Ref, s)
		if err := r.migrateDir(c.Ref); err != nil {
			return err
		}
	}
	for _, e := range b.entries() {
		if err := r.migrateDir(e.Ref); err != nil {
			return err
		}
		a := newAttempt(e.Ref, e.Work)
		// What the machine had not written when it went down is not known: of a job that it
		// took before, nobody can say that it never began.
		a.mayHaveStarted = e.Started || e.Boot != "" && e.Boot != r.cfg.Boot
		r.attempts[e.Ref] = a
		if e.Outcome == nil && (e.Boot == "" || e.Boot != r.cfg.Boot) {
			r.cfg.Copies.Torn(filepath.Join(r.dir(e.Ref), logFile))
		}
		if e.Outcome != nil {
			a.state = ended
			close(a.done)
			o := truncateOutcome(*e.Outcome) // an earlier version's may be too large
			r.outbox.put(link.Report{Ref: e.Ref, Outcome: &o})
		}
	}
	return nil
}

// Run runs what the leader wants until ctx ends, or the disk fails. Then it
// stops what it has started, or leaves it to be adopted, and tells the leader if
// it can within Farewell. It returns when nothing of its own is running.
func (r *Runner) Run(ctx context.Context) error {
	r.lease.startAdoptionGrace(time.Now())
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// Streams and attempts outlive ctx by the farewell.
	attemptCtx, endStreams := context.WithCancel(context.WithoutCancel(ctx))
	defer endStreams()
	var streams errgroup.Group
	streams.Go(func() error { return r.cfg.Leader.Run(attemptCtx, r.session) })

	if err := removeTree(r.trashDir(), r.trashDir()+".old"); err != nil { // a crash has left it
		r.log.Warn("remove leftovers", "error", err)
	}
	r.adopt(attemptCtx)
	r.sealFinishedLogs()
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return r.loop(gctx, attemptCtx) })
	g.Go(func() error { return r.watchLease(gctx) })
	g.Go(func() error { return r.sweep(gctx) })
	g.Go(func() error { return r.cleanupLoop(gctx) })
	g.Go(func() error { return r.expireRetainedLoop(gctx) })
	g.Go(func() error { return r.diskLoop(gctx) })
	g.Go(func() error { return r.hang.run(gctx) })
	g.Go(func() error {
		select {
		case <-gctx.Done():
			return nil
		case err := <-r.fatal:
			return err
		}
	})
	err := g.Wait()
	r.shutdown(attemptCtx)
	r.attemptWG.Wait()
	endStreams()
	return errors.Join(err, streams.Wait(), r.ledger.close())
}

// handOver has the logs copied and sealed that earlier starts of this node have left.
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
		for _, g := range tombstones {
			seal(g.ref)
		}
	}
}

// Running counts the attempts of which something may run.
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

// quit ends what runs, as LeaveRunning says, and waits until the leader knows,
// for Farewell at most.
func (r *Runner) shutdown(ctx context.Context) {
	r.mu.Lock()
	r.closing = true
	for _, a := range r.attempts {
		switch {
		case !a.state.alive():
		case r.cfg.LeaveRunning: // what has not started does so at the next start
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
			a.detach(errDetached) // its end is found out at the next start
		}
	}
}

// stopping reports whether something is still to end before this process does.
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

// sweep removes what is nobody's: at the start, when a leader has said what this
// node should run, when an engine has surely ended what it was asked for before, when
// an attempt may have left something, and now and then. The
// ledger alone tells what is somebody's: nothing is started that is not in it.
func (r *Runner) sweep(ctx context.Context) error {
	synced := r.synced
	late := time.NewTimer(sweepStartupDelay)
	defer late.Stop()
	for ctx.Err() == nil {
		next := sweepInterval
		if err := r.cfg.Executor.Sweep(ctx, r.inUse); err != nil && ctx.Err() == nil {
			r.log.Warn("sweep leftovers, trying again", "error", err)
			next = sweepRetryDelay
		}
		wait := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-wait.C:
		case <-late.C:
		case <-synced:
			synced = nil // once
		case <-r.sweepNeeded:
		}
		wait.Stop()
	}
	return nil
}

const (
	sweepInterval     = time.Hour
	sweepStartupDelay = 30 * time.Second // after the start
	sweepRetryDelay   = 10 * time.Second // after a failure
)

// claims reports whether what runs for an attempt is to go on running, or is kept.
func (r *Runner) inUse(ref fsm.AttemptRef) bool {
	if r.retained.has(ref) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.attempts[ref]
	return a != nil && a.state.alive()
}

// nudge wakes the loop.
func (r *Runner) wake() { signal(r.wakeup) }

// token puts one into a channel that holds one at most.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// fail ends Run: the disk no longer says what this node has done.
func (r *Runner) fail(err error) {
	select {
	case r.fatal <- err:
	default:
	}
}
