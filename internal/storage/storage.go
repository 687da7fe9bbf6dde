// Package storage owns a node's replicated files: artifacts, caches, checkpoints, sealed job logs, git bundles and
// history segments. Every kind has the same [Store], and so the same paths for sending, receiving and repair.
//
// Invariant: a file is named by its SHA-256 digest, and is in the bucket or on two nodes. The loops of this package
// restore that after a node is lost, a file is deleted or a disk corrupts data. Package replication makes their
// decisions.
//
// Start reading at [Open]. The files are:
//
//	store.go         reading a file, from this node or another holder
//	send.go          copying a file to another holder
//	server.go        the routes that other nodes call
//	locate.go        finding the holders of files; confirmed_copies.go caches the results
//	census.go        counting the files with too few copies
//	repair.go        the leader's loops that replace lost copies
//	local_repair.go  repair of this node's corrupt and missing files
//	scrub.go         periodic verification of checksums
//	handoff.go       copying all files to other nodes before this node leaves
//	logs.go          replication and expiry of job logs
//	unsealed_logs.go counting the finished logs that are not sealed and lack a copy
//	workers.go       the files and logs of workers
//	sweep.go         deleting the artifacts, caches and checkpoints that nothing needs
//	references.go    the leader's side of that sweep
//	branch_caches.go dropping the caches of deleted branches
//	eviction.go      the files that a full disk may evict; eviction_order.go ranks them
//	bucket.go        access to the bucket
//	upload.go        uploads to the bucket, and those that are pending
//	backup.go        writing logs, artifacts and bundles to a backup
//	restore.go       reading them back
//	ballast.go       disk space reserved so that a node can start on a full disk
package storage

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/clock"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
	"github.com/codepr/narwhal/runner"
)

// Size limits of a single blob, in bytes.
const (
	MaxArchiveSize = 4 << 30 // also of a sealed log
	maxBundleSize  = 1 << 30
)

// The names of the stores in the data directory.
const (
	archiveDir = "blobs"
	bundleDir  = "bundles"
	logDir     = "logs"
	logSuffix  = ".log.zst"
)

// Config holds the operator's storage settings. Sizes are in bytes.
type Config struct {
	ArchiveBudget int64             // total size of the caches and artifacts on this node
	Watermarks    runner.Watermarks // the disk usage at which eviction starts and stops
	Logs          LogConfig
	Repair        RepairConfig
	Bucket        BucketConfig
}

// LogConfig configures the storage of job logs.
type LogConfig struct {
	Limit     int64         // size at which one log is truncated
	Budget    int64         // total size of finished jobs' logs on this node
	Retention time.Duration // how long a log is kept after it was last read
	Replicate bool          // copy each log to a second node while it is written
}

// RepairConfig configures the detection and repair of lost blobs.
type RepairConfig struct {
	After         time.Duration // how long a node may be down before its blobs are re-replicated
	Rate          int64         // bytes per second that this node sends for repairs
	ScrubInterval time.Duration
}

// BucketConfig configures the optional object store.
type BucketConfig struct {
	URL           string // empty for no bucket
	CacheBudget   int64
	SweepInterval time.Duration
}

// Deps connects the storage to the rest of the node.
type Deps struct {
	Cluster *cluster.Cluster // must have joined
	Peers   *peer.Client
	Bucket  *Bucket // nil if there is none

	OnArtifactsEvicted func() // called when the result of ArtifactsEvictedAt changes

	State      func() *fsm.State
	Propose    func(context.Context, []fsm.Command) error // used only on the leader
	UpdateLoad func(update func(*cluster.Load))           // changes the status that this node gossips

	// Clock measures the age of files. If it is nil, the host's clock does.
	Clock *clock.Clock
}

// Storage is the set of a node's stores.
type Storage struct {
	Archives      Store // caches, artifacts and checkpoints
	SealedLogs    SealedLogs
	Bundles       Store
	Segments      Store
	History       *history.Store       // reads the files of Segments
	LogReplicas   *copies.ReplicaStore // replicas of logs that other nodes are writing
	LogReplicator *copies.Replicator
	WorkerLogs    *WorkerLogs

	dir     string
	cfg     Config
	deps    Deps
	corrupt corruptBlobs
	limiter *rate.Limiter // for repairs and the handoff
	census  censusCache
	log     *slog.Logger

	artifacts artifactCache
	order     evictionOrder
	evictedAt atomic.Pointer[time.Time]

	leaving   atomic.Bool // the node is leaving, so other leaving nodes must not count on it
	closed    atomic.Bool // its handoff has started, so it accepts no files
	recording sync.Mutex  // serializes the leader's updates of holders for leaving nodes
}

// Open opens the stores in the data directory dir. It starts no loops.
func Open(dir string, cfg Config, deps Deps, log *slog.Logger) (*Storage, error) {
	s := &Storage{
		dir: dir, cfg: cfg, deps: deps, corrupt: make(corruptBlobs, 64), limiter: newLimiter(cfg.Repair.Rate), log: log,
	}
	for _, open := range []func() error{s.openArchives, s.openLogs, s.openBundles, s.openHistory} {
		if err := open(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *Storage) openArchives() (err error) {
	cfg := blob.Config{
		Dir: filepath.Join(s.dir, archiveDir), Budget: s.cfg.ArchiveBudget, Limit: MaxArchiveSize,
		Rank: func(stored []fsm.Blob, budget int64) map[string]int {
			return s.deps.State().EvictionRanks(stored, budget)
		},
		Spared: sparedFor, Unspared: func(recent []blob.Info) []blob.Info {
			return expendable(recent, s.Archives.Store, s.deps.State())
		},
	}

	if s.deps.Bucket == nil { // with a bucket, an eviction loses no artifact
		cfg.Evicted = s.recordEviction
		cfg.Rank = func(stored []fsm.Blob, budget int64) map[string]int {
			return s.order.ranks(s.Archives.Store, s.deps.State(), stored, budget)
		}
	}

	s.Archives, err = s.openStore(fsm.BlobArchive, cfg)
	return err
}

func (s *Storage) openBundles() error {
	s.Bundles = s.newStore(fsm.BlobBundle)
	files, err := bundle.Open(bundle.Config{
		Dir: filepath.Join(s.dir, bundleDir), Limit: maxBundleSize,
		// Bundles that unfinished builds still need are evicted last. A node without the Raft log knows of none.
		Needed: func() map[string]bool { return s.deps.State().Needed() },
		Near:   s.deps.Peers.NearestFirst, Fetch: s.Bundles.download, Others: s.Bundles.otherHolders,
	}, s.log)
	if err == nil {
		s.Bundles.Store = files.Store
	}
	return err
}

func (s *Storage) openHistory() (err error) {
	s.Segments = s.newStore(replication.Segment)
	peers := history.Peers{Available: s.Segments.otherHolders, Fetch: s.Segments.download}
	if s.History, err = history.Open(s.dir, &peers, s.log.With("part", "history")); err == nil {
		s.Segments.Store = s.History.Files()
	}
	return err
}

// openStore opens a store that fetches missing blobs from their holders.
func (s *Storage) openStore(kind fsm.BlobKind, cfg blob.Config) (store Store, err error) {
	store = s.newStore(kind)
	cfg.Near, cfg.Fetch, cfg.Others = s.deps.Peers.NearestFirst, store.download, store.otherHolders
	store.Store, err = blob.Open(cfg, s.log)
	return store, err
}

// newStore returns a Store without its local files.
func (s *Storage) newStore(kind fsm.BlobKind) Store {
	store := Store{self: s.self(), kind: kind, peers: s.deps.Peers, corrupt: s.corrupt}
	if replication.BelongsInBucket(kind) {
		store.bucket = s.deps.Bucket
	}
	return store
}

func (s *Storage) self() fsm.NodeID { return fsm.NodeID(s.deps.Cluster.Identity().NodeID) }

// stores returns all stores by kind.
func (s *Storage) stores() map[fsm.BlobKind]Store {
	return map[fsm.BlobKind]Store{
		fsm.BlobLog: s.SealedLogs.Store, fsm.BlobArchive: s.Archives, fsm.BlobBundle: s.Bundles,
		replication.Segment: s.Segments,
	}
}

// kinds describes the stores. The names and routes are part of the protocol between nodes.
var kinds = map[fsm.BlobKind]struct {
	name  string // plural noun
	route string // followed by the digest
	limit int64  // size of one file
}{
	fsm.BlobArchive:     {"artifacts and caches", "/node/v1/blobs/", MaxArchiveSize},
	fsm.BlobLog:         {"logs", "/node/v1/sealed/", MaxArchiveSize},
	fsm.BlobBundle:      {"bundles", "/node/v1/bundles/", maxBundleSize},
	replication.Segment: {"history segments", "/node/v1/segments/", history.MaxSegmentSize},
}
