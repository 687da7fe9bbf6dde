// Package storage keeps a node's blobs (artifacts, caches, checkpoints, sealed job logs and git bundles) and their
// replicas.
//
// Invariant: the replicated state lists the holders of every blob, and a holder's copy matches the blob's SHA-256 digest.
// Blobs are stored in the bucket if one is configured, and otherwise on two nodes. The loops of this package restore
// the invariant after a node is lost, a file is deleted or a disk corrupts data.
//
// Start reading at [Open]. The files are:
//
//	store.go        reading a blob, and making its first replica
//	logs.go         replication and expiry of job logs
//	checkpoints.go  expiry of checkpoints
//	eviction.go     the blobs that a full disk may evict
//	repair.go       repair of lost and corrupt blobs
//	archived.go     the same for the blobs of archived builds
//	replicate.go    rate-limited copying on the leader's request
//	handoff.go      copying all files to other nodes before this node leaves
//	scrub.go        periodic verification of checksums
//	bucket.go       access to the bucket
//	upload.go       uploads to the bucket, and those that are pending
//	backup.go       writing logs, artifacts and bundles to a backup
//	restore.go      reading them back
//	ballast.go      disk space reserved so that a node can start on a full disk
package storage

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/runner"
)

// Size limits of a single blob, in bytes.
const (
	MaxArchiveSize   = 4 << 30
	maxSealedLogSize = 1 << 30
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
	History *history.Store

	State      func() *fsm.State
	Propose    func(context.Context, []fsm.Command) error // used only on the leader
	UpdateLoad func(update func(*cluster.Load))           // changes the status that this node gossips
}

// Storage is the set of a node's blob stores.
type Storage struct {
	Archives      Store // caches, artifacts and checkpoints
	SealedLogs    SealedLogs
	Bundles       *bundle.Store
	LogReplicas   *copies.ReplicaStore // replicas of logs that other nodes are writing
	LogReplicator *copies.Replicator

	dir     string
	cfg     Config
	deps    Deps
	corrupt corruptBlobs
	log     *slog.Logger
}

// Open opens the stores in the data directory dir. It starts no loops.
func Open(dir string, cfg Config, deps Deps, log *slog.Logger) (*Storage, error) {
	s := &Storage{dir: dir, cfg: cfg, deps: deps, corrupt: make(corruptBlobs, 64), log: log}
	// Bundles that unfinished builds still need are evicted last. A node without the Raft log knows of none.
	neededDigests := func() map[string]bool { return deps.State().Needed() }
	var err error
	s.Bundles, err = bundle.Open(bundle.Config{
		Dir: filepath.Join(dir, bundleDir), Needed: neededDigests, Fetch: deps.Peers.FetchBundle,
		Others: deps.Peers.Available,
	}, log)
	if err != nil {
		return nil, err
	}
	s.Archives, err = s.openStore(fsm.BlobArchive, blob.Config{
		Dir: filepath.Join(dir, archiveDir), Budget: cfg.ArchiveBudget, Limit: MaxArchiveSize,
		Rank: func(stored []fsm.Blob, budget int64) map[string]int {
			return deps.State().EvictionRanks(stored, budget)
		},
		Spared: sparedFor, Unspared: func(recent []blob.Info) []blob.Info {
			return expendable(recent, s.Archives.Store, deps.State())
		},
	})
	if err != nil {
		return nil, err
	}
	if err := s.openLogs(); err != nil {
		return nil, err
	}
	return s, nil
}

// openStore opens a store that fetches missing blobs from their holders.
func (s *Storage) openStore(kind fsm.BlobKind, cfg blob.Config) (Store, error) {
	store := Store{self: s.self(), kind: kind, bucket: s.deps.Bucket, peers: s.deps.Peers, corrupt: s.corrupt}
	cfg.Near, cfg.Fetch, cfg.Others = s.deps.Peers.NearestFirst, store.download, s.otherHolders
	var err error
	store.Store, err = blob.Open(cfg, s.log)
	return store, err
}

func (s *Storage) self() fsm.NodeID { return fsm.NodeID(s.deps.Cluster.Identity().NodeID) }

// stores returns all stores by kind. Bundles are never uploaded to the bucket.
func (s *Storage) stores() map[fsm.BlobKind]Store {
	return map[fsm.BlobKind]Store{
		fsm.BlobLog:     s.SealedLogs.Store,
		fsm.BlobArchive: s.Archives,
		fsm.BlobBundle:  {Store: s.Bundles.Store, self: s.self(), kind: fsm.BlobBundle, peers: s.deps.Peers},
	}
}

// APIBundles adapts the bundle store to the API.
type APIBundles struct{ *bundle.Store }

// Open implements api.Bundles.
func (b APIBundles) Open(digest string) (io.ReadCloser, int64, error) {
	f, size, err := b.Store.Open(digest)
	if errors.Is(err, bundle.ErrNotFound) {
		return nil, 0, errmark.With(err, api.ErrNoBundle)
	}
	return f, size, err
}
