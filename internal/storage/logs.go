package storage

import (
	"context"
	"errors"
	"io"
	"iter"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/joblog"
)

// openLogs opens the store of sealed logs and sets up the replication of logs that are still being written.
func (s *Storage) openLogs() error {
	sealed, err := s.openStore(fsm.BlobLog, blob.Config{
		Dir: filepath.Join(s.dir, logDir), Suffix: logSuffix, Budget: s.cfg.Logs.Budget, Limit: MaxArchiveSize,
		// A log has only two holders, and both disks may fill up on the same day. Recent logs are therefore not evicted
		// to free disk space.
		Spared: sparedFor,
	})
	if err != nil {
		return err
	}
	s.SealedLogs = SealedLogs{sealed}
	if s.LogReplicas, err = copies.OpenReplicaStore(filepath.Join(s.dir, "copies")); err != nil {
		return err
	}
	s.WorkerLogs = &WorkerLogs{storage: s, logs: make(map[fsm.AttemptRef]*workerLog)}
	if s.WorkerLogs.Files, err = copies.OpenReplicaStore(filepath.Join(s.dir, "worker-logs")); err != nil {
		return err
	}
	raftStart := time.Now().Add(raftStartWait)
	cfg := copies.Config{
		Self: s.self(), Peers: logPeers{s.deps.Peers, sealed}, Shelf: s.LogReplicas, Sealed: sealed.Store,
		Register: s.registerSealedLogs, Limit: s.cfg.Logs.Limit, Alone: !s.cfg.Logs.Replicate,
		HasPeers: func() bool { return hasPeers(s.deps.Cluster, raftStart) }, Log: s.log.With("part", "copies"),
	}
	if s.deps.Bucket != nil {
		cfg.Bucket = sealed.upload
	}
	s.LogReplicator, err = copies.NewReplicator(cfg)
	return err
}

const (
	// raftStartWait is how long after the node's start Raft is expected to have read its configuration.
	raftStartWait = 10 * time.Second
	raftStartPoll = 10 * time.Millisecond
)

// hasPeers reports whether the cluster has another node, alive or not. If no addresses were saved, only the Raft
// configuration may show that. The runner can report a result before Raft has started, so hasPeers waits for that until
// raftStart.
func hasPeers(c *cluster.Cluster, raftStart time.Time) bool {
	self := c.Identity()
	if !self.Logged && !self.Founding { // other nodes have the Raft log
		return true
	}
	for !c.KnowsPeers() {
		if c.HasLog() || time.Now().After(raftStart) {
			return len(c.Stats().Servers) > 1
		}
		time.Sleep(raftStartPoll)
	}
	return true
}

// logPeers implements copies.Peers.
type logPeers struct {
	peers  *peer.Client
	sealed Store
}

func (p logPeers) Alive() []fsm.NodeID { return p.peers.Available() }

var _ interface{ HasLeft(fsm.NodeID) bool } = logPeers{} // package copies looks for it

func (p logPeers) HasLeft(node fsm.NodeID) bool { return p.peers.HasLeft(node) }

func (p logPeers) Tell(ctx context.Context, node fsm.NodeID, chunks []copies.Chunk) (copies.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, logChunkTimeout)
	defer cancel()
	return copies.Send(ctx, p.peers.Node(node), p.peers.Self(), copiesURL(node), chunks)
}

func (p logPeers) Fetch(ctx context.Context, node fsm.NodeID, want copies.FetchRequest) (io.ReadCloser, error) {
	return copies.Fetch(ctx, p.peers.Node(node), p.peers.Self(), copiesURL(node), want)
}

func (p logPeers) Give(ctx context.Context, node fsm.NodeID, b fsm.Blob) error {
	return p.sealed.sendTo(ctx, node, b)
}

// SealedLogs is the store of the compressed logs of finished attempts.
type SealedLogs struct{ Store }

// Read implements api.SealedLogs.
func (s SealedLogs) Read(ctx context.Context, b fsm.Blob, offset int64) (*joblog.Reader, error) {
	path, err := s.Path(ctx, b)
	if err != nil {
		return nil, err
	}
	return joblog.OpenSealed(path, offset)
}

// ExpireLogs deletes sealed logs that are past their retention, once an hour until ctx is done.
func (s *Storage) ExpireLogs(ctx context.Context) error {
	ticker := time.NewTicker(time.Hour)
	defer ticker.Stop()
	for {
		if err := s.expireLogs(s.deps.Clock.Settled().Add(-s.cfg.Logs.Retention)); err != nil {
			s.log.Warn("cannot delete expired logs", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// expireLogs deletes the sealed logs that were last used before a time. It first corrects the dates from a clock that
// was behind, because the state is still empty at the first call after a start.
func (s *Storage) expireLogs(before time.Time) error {
	if err := s.SealedLogs.Redate(s.deps.State().CorrectedTime); err != nil {
		return err
	}
	return s.SealedLogs.Expire(before)
}

// JobLogs reads the logs of jobs that ran on this node.
type JobLogs interface {
	Epoch(job fsm.JobID, attempt int) uint64
	Open(job fsm.JobID, attempt int, offset int64) (*joblog.Reader, error)
	Follow(ctx context.Context, job fsm.JobID, attempt int, offset int64) (iter.Seq2[joblog.Line, error], error)
}

// LocalLogs reads the unsealed logs on this node's disk: those of its own jobs, and copies of other nodes' and workers'.
type LocalLogs struct {
	Own    JobLogs                // nil on a witness
	Copies []*copies.ReplicaStore // in the order in which to try them

	epoch uint64 // 0 for any
}

var errNotOwnLog = errors.New("the attempt did not run on this node")

// OfEpoch returns the logs of one epoch, or of any if epoch is 0. A restored cluster reuses job IDs in a new epoch, and
// this node may still have logs from before.
func (l LocalLogs) OfEpoch(epoch uint64) api.Logs {
	l.epoch = epoch
	return l
}

func (l LocalLogs) inEpoch(epoch uint64) bool { return l.epoch == 0 || l.epoch == max(1, epoch) }

func (l LocalLogs) mayOwn(job fsm.JobID, attempt int) bool {
	return l.Own != nil && l.inEpoch(l.Own.Epoch(job, attempt))
}

// Open implements api.Logs.
func (l LocalLogs) Open(job fsm.JobID, attempt int, offset int64) (r *joblog.Reader, err error) {
	if !l.mayOwn(job, attempt) {
		err = errNotOwnLog
	} else if r, err = l.Own.Open(job, attempt, offset); err == nil {
		return r, nil
	}
	for _, store := range l.Copies {
		if replica, ok := store.Find(job, attempt); ok && l.inEpoch(replica.Ref.Token.Epoch) {
			return joblog.Open(replica.Path, offset)
		}
	}
	return nil, err
}

// Follow implements api.Logs. Only the node that runs a job can follow its log.
func (l LocalLogs) Follow(
	ctx context.Context, job fsm.JobID, attempt int, offset int64,
) (iter.Seq2[joblog.Line, error], error) {
	if !l.mayOwn(job, attempt) {
		return nil, errNotOwnLog
	}
	return l.Own.Follow(ctx, job, attempt, offset)
}
