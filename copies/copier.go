package copies

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// Peers are the other nodes.
type Peers interface {
	// Alive lists those that gossip says are there.
	Alive() []fsm.NodeID
	// Tell brings chunks to a node, whose Shelf answers.
	Tell(ctx context.Context, node fsm.NodeID, chunks []Chunk) (Response, error)
	// Fetch reads a node's copy of a log that this node wrote; fs.ErrNotExist where it
	// has none.
	Fetch(ctx context.Context, node fsm.NodeID, want FetchRequest) (io.ReadCloser, error)
	// Give has a node keep a sealed log of this node's.
	Give(ctx context.Context, node fsm.NodeID, b fsm.Blob) error
}

// Register enters seals into the replicated state. The errors are Apply's answers;
// err is that of all.
type Register func(ctx context.Context, seals []fsm.SealLog) (results []error, err error)

// Config is what a Copier works with.
type Config struct {
	Self     fsm.NodeID
	Peers    Peers
	Shelf    *ReplicaStore
	Sealed   *blob.Store
	Register Register
	// Limit is how long a log may be in bytes, joblog.DefaultLimit where it is 0: what a
	// job writes beyond it, to the file itself, is cut when it ends, and is not sent.
	Limit int64
	// Bucket puts a sealed log of this node's where it needs no second node, and gives who
	// holds it then; nil where there is none. Where it fails a second node is given it.
	Bucket func(ctx context.Context, b fsm.Blob) (fsm.NodeID, error)
	// Alone keeps every log on its own node only.
	Alone bool
	// Every is how far a copy may be behind, besides the way to it; default 1 s.
	Every time.Duration
	// Grace is how long a log stays where it was written after it was sealed: who
	// has just looked the attempt up may still ask for it. Default 1 min.
	Grace time.Duration
	// Orphaned is how long a node must be away before another one seals its logs;
	// default 1 min.
	Orphaned time.Duration
	Log      *slog.Logger
}

// Copier copies and seals the logs that are written on this node, and seals those
// of nodes that have died.
type Replicator struct {
	cfg         Config
	started     time.Time
	sealer      *joblog.Sealer // settle's alone
	work        sync.WaitGroup // what runs beside the loops: messages to peers, uploads to the bucket
	uploadSlots chan struct{}  // bound the uploads

	mu           sync.Mutex
	logs         map[fsm.AttemptRef]*entry
	unregistered map[fsm.AttemptRef]receivedSeal // sealed logs that others gave, until they have registered them
	downSince    map[fsm.NodeID]time.Time
	roundDone    chan struct{} // closed and replaced after each round
}

// entry is a log that is not done with. What is not under Copier.mu, nor said to be
// somebody's, is settle's alone.
type entry struct {
	ref   fsm.AttemptRef
	path  string
	owner fsm.NodeID // this node, or a dead one

	// Under Copier.mu.
	ended      bool // nothing more is written
	endedAt    time.Time
	replicated bool // the bucket or the peer has the sealed log, or nobody is there to have it
	done       bool // the state knows, or refused to
	claimed    bool // somebody deals with the peer

	// Of who has claimed the entry.
	peer       fsm.NodeID // who has the copy; empty for none
	failures   int        // how many peers did not answer
	lastProbe  time.Time  // when the peer was last asked what it has
	caughtUpAt time.Time  // when it was last seen to have all
	sent       int64      // what the peer has; -1 where it isn't known
	maxSent    int64      // what a peer can have, where this node has lost nothing

	// Of a log during which the machine went down: see restore.go.
	torn           bool
	firstCrashSize int64 // what there was of it then, the first time
	lastCrashSize  int64 // the same, the last time

	restoreStarted time.Time // when others were first asked for it

	seal         *fsm.SealLog
	packed       []byte         // the sealed log, where it is small
	upload       *pendingUpload // its way into the bucket; nil where it has not begun, or has failed
	uploadFailed bool           // it has failed
	doneAt       time.Time      // zero until it is done
	peerNotified bool           // the peer has been told
}

// NewCopier makes a copier. It starts nothing.
func NewReplicator(cfg Config) (*Replicator, error) {
	cfg.Limit = cmp.Or(cfg.Limit, joblog.DefaultLimit) + joblog.Slack
	cfg.Every = cmp.Or(cfg.Every, time.Second)
	cfg.Grace = cmp.Or(cfg.Grace, time.Minute)
	cfg.Orphaned = cmp.Or(cfg.Orphaned, time.Minute)
	sealer, err := joblog.NewSealer()
	if err != nil {
		return nil, err
	}
	return &Replicator{
		cfg: cfg, started: time.Now(), sealer: sealer, logs: make(map[fsm.AttemptRef]*entry),
		uploadSlots: make(chan struct{}, maxUploads), unregistered: make(map[fsm.AttemptRef]receivedSeal), downSince: make(map[fsm.NodeID]time.Time), roundDone: make(chan struct{}),
	}, nil
}

// Watch begins with the log of an attempt, which need not be there yet.
func (c *Replicator) Watch(ref fsm.AttemptRef, path string) { c.watch(c.cfg.Self, ref, path, false) }

// Over says that nothing more is written to the log.
func (c *Replicator) Over(ref fsm.AttemptRef, path string) { c.watch(c.cfg.Self, ref, path, true) }

func (c *Replicator) watch(owner fsm.NodeID, ref fsm.AttemptRef, path string, ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.logs[ref]
	if !ok {
		e = &entry{ref: ref, path: path, owner: owner, sent: -1}
		if owner == c.cfg.Self {
			if err := c.loadCrashState(e); err != nil {
				c.cfg.Log.Warn("see what a log has lost", "attempt", ref.String(), "error", err)
			}
		}
		c.logs[ref] = e
	}
	if ended && !e.ended {
		e.ended, e.endedAt = true, time.Now()
	}
}

// Run copies and seals until ctx ends. Logs that are written to don't wait for those that
// are sealed, which takes fsyncs, and other nodes'.
func (c *Replicator) Run(ctx context.Context) error {
	defer c.work.Wait()
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { runEvery(ctx, c.cfg.Every, c.replicate) })
	loops.Go(func() { runEvery(ctx, c.cfg.Every, c.settle) })
	loops.Go(func() { runEvery(ctx, c.cfg.Orphaned/4, c.adoptOrphans) })
	return nil
}

func runEvery(ctx context.Context, interval time.Duration, do func(context.Context)) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			do(ctx)
		}
	}
}

// Settled returns when every log that has ended is sealed and the state knows. A node
// that leaves for good waits for it.
func (c *Replicator) WaitSealed(ctx context.Context) error {
	for {
		pending, roundDone := c.pendingSeals()
		if pending == 0 {
			return nil
		}
		select {
		case <-roundDone:
		case <-ctx.Done():
			return fmt.Errorf("%d logs are not on another node yet: %w", pending, ctx.Err())
		}
	}
}

func (c *Replicator) pendingSeals() (pending int, roundDone <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.logs {
		if e.ended && !e.done {
			pending++
		}
	}
	return pending, c.roundDone
}
