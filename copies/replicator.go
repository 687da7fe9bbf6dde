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

// Peers is the client for the other nodes.
type Peers interface {
	// Alive returns the other nodes that are alive according to gossip.
	Alive() []fsm.NodeID
	// Tell sends chunks to a node, which handles them with Replicator.Receive.
	Tell(ctx context.Context, node fsm.NodeID, chunks []Chunk) (Response, error)
	// Fetch reads a node's replica of a log that this node wrote. It returns fs.ErrNotExist if the node has none.
	Fetch(ctx context.Context, node fsm.NodeID, want FetchRequest) (io.ReadCloser, error)
	// Give makes a node store one of this node's sealed logs.
	Give(ctx context.Context, node fsm.NodeID, b fsm.Blob) error
}

// Register records sealed logs in the replicated state. results has the outcome of Apply for each seal; err is set
// if the whole proposal failed.
type Register func(ctx context.Context, seals []fsm.SealLog) (results []error, err error)

// Config configures a Replicator. Shelf stores the replicas of other nodes' logs, and Sealed stores the sealed logs.
type Config struct {
	Self     fsm.NodeID
	Peers    Peers
	Shelf    *ReplicaStore
	Sealed   *blob.Store
	Register Register
	// Limit is the size limit of a log in bytes; 0 means joblog.DefaultLimit. If a job writes past it directly to
	// the file, the excess is not replicated and is truncated when the job ends.
	Limit int64
	// Bucket uploads one of this node's sealed logs and returns the bucket's holder ID. An uploaded log needs no
	// second node. If Bucket is nil or fails, the log is sent to a second node instead.
	Bucket func(ctx context.Context, b fsm.Blob) (fsm.NodeID, error)
	// Alone disables replication to other nodes.
	Alone bool
	// HasPeers reports whether the cluster has other nodes, alive or not. If it is nil, the cluster does.
	HasPeers func() bool
	// Every is the replication interval. It bounds a replica's lag, apart from the transfer time. Default: 1 s.
	Every time.Duration
	// Grace is how long the original file is kept after sealing, for readers that have just looked up the attempt.
	// Default: 1 min.
	Grace time.Duration
	// Orphaned is how long a node must be down before another node seals its logs. Default: 1 min.
	Orphaned time.Duration
	Log      *slog.Logger
}

// Replicator replicates and seals the job logs written on this node. It also seals the logs of dead nodes from their
// replicas.
type Replicator struct {
	cfg         Config
	started     time.Time
	sealer      *joblog.Sealer // used only by the processEnded loop
	background  sync.WaitGroup // background sends to peers and uploads to the bucket
	uploadSlots chan struct{}  // limits concurrent uploads

	mu           sync.Mutex
	logs         map[fsm.AttemptRef]*entry
	unregistered map[fsm.AttemptRef]receivedSeal // sealed logs received from peers and not yet registered
	downSince    map[fsm.NodeID]time.Time
	roundDone    chan struct{} // closed and replaced after each call of processEnded
}

// entry tracks a log until it is sealed, registered and deleted. Unless noted otherwise, only the processEnded loop
// uses its fields.
type entry struct {
	ref   fsm.AttemptRef
	path  string
	owner fsm.NodeID // this node, or a dead node

	// Guarded by Replicator.mu.
	ended      bool // no more writes
	endedAt    time.Time
	replicated bool // the bucket or peer has the sealed log, or there is no peer
	done       bool // the seal was registered or rejected
	claimed    bool // a goroutine is communicating with the peer

	position  replicaPosition // peer and sent at the last response or release
	syncs     int             // number of running calls of Sync
	syncPeers []fsm.NodeID    // the nodes to which Sync has sent data

	// Owned by the goroutine that has claimed the entry.
	peer       fsm.NodeID // the node with the replica; empty if none
	failures   int        // failed sends; selects the next peer
	lastProbe  time.Time  // when the peer was last asked for its size
	caughtUpAt time.Time  // when the peer last had the whole log
	sent       int64      // size of the peer's replica; -1 if unknown
	maxSent    int64      // upper bound of the replica's size, unless this node lost data

	// Set if the host crashed while the log was being written; see crash_recovery.go.
	torn           bool
	firstCrashSize int64 // log size after the first crash
	lastCrashSize  int64 // log size after the last crash

	restoreStarted time.Time // when peers were first asked for their replicas

	seal         *fsm.SealLog
	packed       []byte         // the sealed log, if it is small
	upload       *pendingUpload // upload to the bucket; nil unless one is in progress
	uploadFailed bool           // do not try the bucket again
	doneAt       time.Time      // zero until done
	peerNotified bool           // the peer has been told that the seal is registered
}

// NewReplicator returns a Replicator. Call Run to start it.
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

// Watch starts replicating an attempt's log. The file need not exist yet.
func (r *Replicator) Watch(ref fsm.AttemptRef, path string) { r.watch(r.cfg.Self, ref, path, false) }

// Over tells the Replicator that the log will receive no more writes, so it can be sealed.
func (r *Replicator) Over(ref fsm.AttemptRef, path string) { r.watch(r.cfg.Self, ref, path, true) }

func (r *Replicator) watch(owner fsm.NodeID, ref fsm.AttemptRef, path string, ended bool) *entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.logs[ref]
	if ok && e.owner != owner { // a worker has sent its log here after the failure of another node
		if e.owner == r.cfg.Self {
			return e
		}
		ok = owner != r.cfg.Self
	}
	if !ok {
		e = &entry{ref: ref, path: path, owner: owner, sent: -1}
		if owner == r.cfg.Self {
			if err := r.loadCrashState(e); err != nil {
				r.cfg.Log.Warn("cannot check a job log for lost data", "attempt", ref.String(), "error", err)
			}
		}
		r.logs[ref] = e
	}
	if e.path == "" { // an adopted seal; its replica is deleted with the entry
		e.path = path
	}
	if ended && !e.ended {
		e.ended, e.endedAt = true, time.Now()
	}
	return e
}

// Run replicates and seals logs until ctx is done. The two run in separate loops, so that live logs never wait for
// sealing, which involves fsyncs on this node and others.
func (r *Replicator) Run(ctx context.Context) error {
	defer r.background.Wait()
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { runEvery(ctx, r.cfg.Every, r.replicate) })
	loops.Go(func() { runEvery(ctx, r.cfg.Every/backlogChecks, r.replicateBacklogs) })
	loops.Go(func() { runEvery(ctx, r.cfg.Every, r.processEnded) })
	loops.Go(func() { runEvery(ctx, r.cfg.Orphaned/4, r.adoptOrphans) })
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

// WaitSealed waits until every ended log is sealed and registered. A node calls it before it leaves the cluster.
func (r *Replicator) WaitSealed(ctx context.Context) error {
	for {
		pending, roundDone := r.pendingSeals()
		if pending == 0 {
			return nil
		}
		select {
		case <-roundDone:
		case <-ctx.Done():
			return fmt.Errorf("%d logs are not replicated to another node yet: %w", pending, ctx.Err())
		}
	}
}

func (r *Replicator) pendingSeals() (pending int, roundDone <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.logs {
		if e.ended && !e.done {
			pending++
		}
	}
	return pending, r.roundDone
}
