// Package packstore holds the entries of one job's build cache. It runs in the supervisor.
//
// Most entries are tiny, so the cluster stores them in bundles. A pack is a series of compressed entries, and an index
// lists the entries of some packs. Both are ordinary caches with random IDs, and never change. A job reads the indexes of
// its scopes, and fetches the packs that it needs. At its end, it replaces the indexes that jobs of its name have left in
// its own scope. A pack belongs to such a series of indexes, and is deleted when the newest one no longer lists it.
//
// Invariant: an entry is returned only if it matches its digest. Any failure or long wait is a miss.
//
// Start reading at Open. read.go finds entries, files.go unpacks or mounts those of Go, write.go adds entries, and
// save.go decides what the next index keeps.
package packstore

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/joblog/mask"
)

const (
	// Limits of one index.
	maxPacks   = 64
	maxRecords = 100_000
	// maxLoaded limits the total size of the indexes that a job reads, because they count toward its memory.
	maxLoaded = 32 << 20

	defaultLimit = 2 << 30

	// A request waits up to patience for a part of the cache. After maxTimeouts such waits, no request waits.
	patience    = 10 * time.Second
	maxTimeouts = 3
)

// Node is the job's channel to its node.
type Node interface {
	Lookup(context.Context, channel.Request) (channel.Response, error)
	Post(r channel.Request, path string) error
	TempFile() (*os.File, error)
}

// Config describes the job that a store belongs to.
type Config struct {
	Node Node
	In   string // the directory in which the node stages files
	// Dir gets the files of GetFile. It exists before the first call.
	Dir string
	// Mount makes dir, which is in ViewDir, a view of what Unpack gives for a staged pack. It is nil if the job has no views.
	Mount   func(ctx context.Context, staged, dir string) error
	ViewDir string
	// Limit is the maximum compressed size in bytes of the entries that the job keeps. 0 means 2 GiB.
	Limit int64
	// Secrets holds the values that no entry may contain, because less trusted builds read the cache.
	Secrets *mask.Set
	Printf  func(format string, args ...any) // writes to the job's log
}

// Store is the build cache of a running job. It is safe for concurrent use.
type Store struct {
	cfg      Config
	ctx      context.Context // of the fetches
	cancel   context.CancelFunc
	fetching sync.WaitGroup
	decoders *pool[zstd.Decoder]
	encoders *pool[encoder]

	loading pending
	indexes []*loadedIndex // most specific first; read-only once loading is done

	mu       sync.Mutex
	packs    map[string]*pack
	used     map[digest]entry // the entries that the job has verified or added
	usage    map[string]*buildcache.ToolUsage
	reported map[string]bool // the problems that the log has
	timeouts int

	writeMu sync.Mutex       // before mu
	current *pack            // the pack that is being written, or nil
	written int64            // compressed bytes
	added   map[digest]entry // by Sum
}

// Open starts to fetch the entries that the job is likely to need. The caller must close the store: it outlives ctx,
// because cleanup steps use it after a cancellation.
func Open(ctx context.Context, cfg Config) *Store {
	if cfg.Limit <= 0 {
		cfg.Limit = defaultLimit
	}
	s := &Store{
		cfg: cfg, decoders: newPool(newDecoder), loading: newPending(), packs: make(map[string]*pack),
		used: make(map[digest]entry), usage: make(map[string]*buildcache.ToolUsage), reported: make(map[string]bool),
		added: make(map[digest]entry),
	}
	s.encoders = newPool(s.newEncoder)
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.fetching.Go(func() {
		s.loadIndexes()
		s.prefetch()
	})
	return s
}

// Close hands the new entries to the node, and returns each tool's usage. All other calls must have returned.
func (s *Store) Close() (usage []buildcache.ToolUsage) {
	if err := s.save(); err != nil {
		s.report("cannot save the new entries", err)
	}
	s.cancel()
	s.fetching.Wait()
	for _, p := range s.packs {
		if p.file != nil {
			_ = p.file.Close() // it was only read since the node got it
		}
	}
	if s.current != nil {
		_ = os.Remove(s.current.file.Name()) // or else with the attempt's directory
	}
	s.decoders.close((*zstd.Decoder).Close)
	s.encoders.close(func(e *encoder) { _ = e.spool.Close() }) // it is already deleted
	for _, tool := range buildcache.Tools() {
		if u := s.usage[tool]; u != nil {
			usage = append(usage, *u)
		}
	}
	return usage
}

// packSize returns the size at which a pack is full. A pack of less than a quarter of it is small.
func (s *Store) packSize() int64 { return s.cfg.Limit / maxPacks }

func (s *Store) isSmall(size int64) bool { return size < s.packSize()/4 }

func (s *Store) count(tool string, change func(*buildcache.ToolUsage)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usage[tool] == nil {
		s.usage[tool] = &buildcache.ToolUsage{Tool: tool}
	}
	change(s.usage[tool])
}

// report writes the first problem of each kind to the job's log.
func (s *Store) report(problem string, cause error) {
	s.mu.Lock()
	repeated := s.reported[problem]
	s.reported[problem] = true
	s.mu.Unlock()
	if !repeated && s.ctx.Err() == nil {
		s.cfg.Printf("build cache: %s: %v", problem, cause)
	}
}
