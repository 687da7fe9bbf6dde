package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

const (
	dirName    = "history"
	fileSuffix = ".segment"
	// MaxSegmentSize limits a segment that is received from another node or a backup, in bytes.
	MaxSegmentSize = 1 << 30
)

// Peers is the client for the segment files of other nodes.
type Peers struct {
	// Available returns the other nodes that can serve requests. Those with the Raft log come first.
	Available func() []fsm.NodeID
	// Fetch returns blob.ErrNotFound if the node does not have the segment.
	Fetch func(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error)
}

// Store holds a node's segment files and their indexes. It is safe for concurrent use.
type Store struct {
	dir   string
	files *blob.Store
	peers *Peers
	log   *slog.Logger

	mu      sync.Mutex
	indexes map[string]*index // by digest
	sorted  sortedSegments    // of the manifest that was read last
}

// Open opens the store in a node's data directory. If peers is nil, missing segments are not fetched.
func Open(dataDir string, peers *Peers, log *slog.Logger) (*Store, error) {
	s := &Store{dir: filepath.Join(dataDir, dirName), peers: peers, log: log, indexes: make(map[string]*index)}
	cfg := blob.Config{Dir: s.dir, Suffix: fileSuffix, Budget: math.MaxInt64, Limit: MaxSegmentSize}
	if peers != nil {
		cfg.Fetch = peers.Fetch
	}
	var err error
	if s.files, err = blob.Open(cfg, log); err != nil {
		return nil, fmt.Errorf("open the build history: %w", err)
	}
	return s, nil
}

// Files returns the store of the segment files, which package storage replicates.
func (s *Store) Files() *blob.Store { return s.files }

// IndexBytes estimates the memory that the indexes of the open segments use.
func (s *Store) IndexBytes() (n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.indexes {
		n += uint64(len(x.Keys)) + uint64(len(x.rows))*uint64(reflect.TypeFor[row]().Size())
		for _, d := range []*dictionary{&x.Repos, &x.Refs, &x.Authors} {
			n += uint64(len(d.Text)) + 4*uint64(len(d.Ends))
		}
	}
	return n
}

func (s *Store) path(digest string) string { return filepath.Join(s.dir, digest+fileSuffix) }

// fetch verifies a segment's file. If it is missing or damaged, fetch downloads it from another node.
func (s *Store) fetch(ctx context.Context, digest string) error {
	want := fsm.Blob{Digest: digest}
	if s.peers != nil {
		want.Holders = s.peers.Available()
	}
	_, err := s.files.Path(ctx, want)
	return err
}

// withFile calls read with a segment's file. If that fails, it repairs the file and calls read once more.
func (s *Store) withFile(ctx context.Context, digest string, read func(io.ReaderAt) error) error {
	try := func() error {
		// O_NONBLOCK has no effect on a regular file, but saves four system calls. A search opens every segment.
		f, err := os.OpenFile(s.path(digest), os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		return errors.Join(read(f), f.Close())
	}
	err := try()
	if err != nil {
		if err = s.fetch(ctx, digest); err == nil {
			err = try()
		}
	}
	if err != nil {
		return fmt.Errorf("read history segment %.12s: %w", digest, err)
	}
	return nil
}

// read returns a part of a segment's file. It reuses buf if that is large enough.
func (s *Store) read(ctx context.Context, digest string, at extent, buf []byte) (part []byte, err error) {
	err = s.withFile(ctx, digest, func(f io.ReaderAt) error {
		part, err = at.read(f, buf)
		return err
	})
	return part, err
}

// index returns a segment's index, and loads it on first use.
func (s *Store) index(ctx context.Context, segment *fsm.Segment) (x *index, err error) {
	s.mu.Lock()
	x, ok := s.indexes[segment.Digest]
	s.mu.Unlock()
	if ok {
		return x, nil
	}
	err = s.withFile(ctx, segment.Digest, func(f io.ReaderAt) error {
		x, err = readIndex(f, segment.Size)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.indexes[segment.Digest] = x
	return x, nil
}
