package blob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Errors returned by Store.
var (
	// ErrNotFound is returned when the blob is not stored on this node.
	ErrNotFound = errors.New("not stored on this node")
	// ErrGone is returned when every holder responded and none has the blob.
	ErrGone = errors.New("no holder has it any more")
	// ErrUnreachable is returned when the blob could not be fetched and at least one holder was unreachable.
	ErrUnreachable = errors.New("cannot get it from any holder")
	// ErrTooLarge is returned when a blob exceeds its size limit.
	ErrTooLarge = errors.New("too large")
	// ErrCorrupt is returned when a blob's contents do not match its digest or cannot be read. The blob has been
	// deleted.
	ErrCorrupt = errors.New("contents do not match the digest")
)

// Config configures a Store.
type Config struct {
	Dir string
	// Suffix is the file name suffix, such as ".bundle". Default: none.
	Suffix string
	// Budget is the size limit of the store in bytes. The least recently used blobs are evicted first. Default: 10
	// GiB.
	Budget int64
	// Floor is how long after its last use a blob is never evicted, even if the store is over budget. It gives the
	// caller time to read the file. Default: 1 min.
	Floor time.Duration
	// Spared is how long after its last use a blob is protected from Free, which runs when other data fills the
	// disk. Default: only Floor applies.
	Spared time.Duration
	// Unspared returns those of the blobs used within Spared that Free may evict anyway, in the same order. It may be nil.
	Unspared func(recent []Info) []Info
	// Needed returns the digests of blobs that still have to be read. They are evicted last. It may be nil.
	Needed func() map[string]bool
	// Rank is like Needed, which it replaces, with more than two classes. It gets blobs in LRU order, and returns their
	// ranks by digest. Lower ranks are evicted first. It may be nil.
	//
	// A negative rank marks a blob that can be rebuilt. While such a blob is in use, the store exceeds its budget
	// instead of evicting one that cannot.
	Rank func(stored []fsm.Blob, budget int64) map[string]int
	// Evicted is called with the rank of each evicted blob. Like Rank, it runs while the store is locked. It may be nil.
	Evicted func(digest string, rank int)
	// Limit is the size limit of a fetched blob in bytes. Default: 1 GiB.
	Limit int64
	// Fetch reads a blob from a holder. It must return ErrNotFound if that node does not have the blob. If Fetch is
	// nil, nothing is fetched.
	Fetch func(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error)
	// Others returns places to try if no listed holder has a blob. It may be nil.
	Others func() []fsm.NodeID
	// Near sorts holders into the order in which to try them. Default: unchanged.
	Near func(holders []fsm.NodeID) []fsm.NodeID
}

// Store stores blobs on this node's disk. It is safe for concurrent use.
type Store struct {
	cfg   Config
	log   *slog.Logger
	fetch singleflight.Group

	mu      sync.Mutex           // serializes uses and evictions
	pinned  map[string]int       // pin counts
	waiting map[string]time.Time // blobs protected until Settle, and since when
	bytes   int64                // upper bound of the total size; corrected by the next eviction

	verified map[string]verification // by digest; guarded by mu
}

var digestPattern = lazyregexp.New(`^[0-9a-f]{64}$`)

// Open opens the store. It creates the directory if necessary, and deletes partial files left by a crash.
func Open(cfg Config, log *slog.Logger) (*Store, error) {
	cfg.Budget = cmp.Or(cfg.Budget, 10<<30)
	cfg.Limit = cmp.Or(cfg.Limit, 1<<30)
	cfg.Floor = cmp.Or(cfg.Floor, time.Minute)
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open blobs: %w", err)
	}
	leftovers, err := fs.Glob(os.DirFS(cfg.Dir), "new-*")
	if err != nil {
		return nil, fmt.Errorf("open blobs: %w", err)
	}
	for _, name := range leftovers {
		if err := os.Remove(filepath.Join(cfg.Dir, name)); err != nil {
			return nil, fmt.Errorf("open blobs: %w", err)
		}
	}
	s := &Store{
		cfg: cfg, log: log, pinned: make(map[string]int), waiting: make(map[string]time.Time),
		verified: make(map[string]verification),
	}
	if err := s.loadUploadMarkers(); err != nil {
		return nil, fmt.Errorf("open blobs: %w", err)
	}
	list, err := s.list()
	if err != nil {
		return nil, fmt.Errorf("open blobs: %w", err)
	}
	s.bytes = totalSize(list)
	return s, nil
}

// Put durably stores the contents of r and returns their SHA-256 digest and size. It returns ErrTooLarge if r has
// more than limit bytes.
func (s *Store) Put(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error) {
	digest, size, err = s.put(ctx, r, limit, "")
	if err != nil {
		return "", 0, fmt.Errorf("put blob: %w", err)
	}
	return digest, size, nil
}

// put is like Put, but also checks the digest unless expected is empty.
func (s *Store) put(ctx context.Context, r io.Reader, limit int64, expected string) (digest string, size int64, err error) {
	_ = os.Mkdir(s.cfg.Dir, 0o700) // in case an operator has deleted it; CreateTemp reports a failure
	f, err := os.CreateTemp(s.cfg.Dir, "new-")
	if err != nil {
		return "", 0, err
	}
	sum := sha256.New()
	size, err = io.Copy(io.MultiWriter(&writeBehind{file: f}, sum), io.LimitReader(contextReader{ctx, r}, limit+1))
	if err == nil {
		// World-readable, so that a job can read it through a link in its attempt directory. The store's own
		// directory is private.
		err = errors.Join(f.Chmod(0o444), f.Sync())
	}
	digest = hex.EncodeToString(sum.Sum(nil))
	switch err = errors.Join(err, f.Close()); {
	case err != nil:
	case size > limit:
		err = fmt.Errorf("%w: more than %d bytes", ErrTooLarge, limit)
	case expected != "" && digest != expected:
		err = fmt.Errorf("%w (%d bytes)", ErrCorrupt, size)
	default:
		s.mu.Lock() // a deletion of the previous file with this digest must not remove the new one
		err = os.Rename(f.Name(), s.path(digest))
		s.mu.Unlock()
	}
	if err != nil {
		return "", 0, errors.Join(err, os.Remove(f.Name()))
	}
	if err := atomicfile.SyncDir(s.cfg.Dir); err != nil {
		return "", 0, err
	}
	s.evict(digest, size)
	return digest, size, nil
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}

// Has reports whether the blob is stored. It does not count as a use.
func (s *Store) Has(digest string) bool {
	if !digestPattern.MatchString(digest) {
		return false
	}
	_, err := os.Lstat(s.path(digest))
	return err == nil
}

// Unchanged reports whether a blob that List has returned is still stored, and was not used or stored again since.
func (s *Store) Unchanged(b Info) bool {
	if !digestPattern.MatchString(b.Digest) {
		return false
	}

	info, err := os.Lstat(s.path(b.Digest))
	return err == nil && info.ModTime().Equal(b.UsedAt)
}

// HasPrefix reports whether a stored blob starts with prefix. Unlike Open, it does not count as a use.
func (s *Store) HasPrefix(digest, prefix string) bool {
	if !digestPattern.MatchString(digest) {
		return false
	}
	f, err := os.Open(s.path(digest))
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, len(prefix))
	_, err = io.ReadFull(f, head)
	return err == nil && string(head) == prefix
}

// Open opens a stored blob and returns its size.
func (s *Store) Open(digest string) (*os.File, int64, error) {
	if err := s.markUsed(digest); err != nil {
		return nil, 0, err
	}
	f, err := os.Open(s.path(digest))
	if err != nil {
		return nil, 0, fmt.Errorf("open blob: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("open blob: %w", err), f.Close())
	}
	return f, info.Size(), nil
}

// markUsed records a use of the blob, or returns ErrNotFound.
func (s *Store) markUsed(digest string) error {
	if !digestPattern.MatchString(digest) {
		return fmt.Errorf("blob %q: %w", digest, ErrNotFound)
	}
	if !s.touch(digest) {
		return fmt.Errorf("blob %s: %w", digest, ErrNotFound)
	}
	return nil
}

// Verify checks a stored blob against its digest and, unless size is negative, its size. If the blob differs or is
// unreadable, Verify deletes it and returns ErrCorrupt.
func (s *Store) Verify(ctx context.Context, digest string, size int64) error {
	if !s.Has(digest) {
		return fmt.Errorf("blob %q: %w", digest, ErrNotFound)
	}
	f, err := os.Open(s.path(digest))
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("blob %s: %w", digest, ErrNotFound)
	}
	if err != nil {
		return fmt.Errorf("verify blob: %w", err)
	}
	sum := sha256.New()
	n, err := io.Copy(sum, contextReader{ctx, f})
	_ = f.Close() // opened read-only
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("verify blob %s: %w", digest, ctx.Err())
	case err != nil: // a bad sector
		err = fmt.Errorf("blob %s: %w: reading failed after %d bytes, so it was deleted: %w", digest, ErrCorrupt, n, err)
	case hex.EncodeToString(sum.Sum(nil)) == digest && (size < 0 || n == size):
		return nil
	default:
		err = fmt.Errorf("blob %s: %w: the local file has %d bytes and was deleted", digest, ErrCorrupt, n)
	}
	return errors.Join(err, s.Remove(digest))
}

// Remove deletes a blob, even if it is pinned. A missing blob is not an error.
func (s *Store) Remove(digest string) error {
	if !digestPattern.MatchString(digest) {
		return nil
	}
	if err := os.Remove(s.path(digest)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove blob: %w", err)
	}
	return s.Settle(digest)
}

// Info is a blob's metadata.
type Info struct {
	Digest string
	Size   int64     // bytes
	UsedAt time.Time // may lag by up to half of Config.Floor
}

// List returns all stored blobs, least recently used first.
func (s *Store) List() ([]Info, error) {
	list, err := s.list()
	if err != nil {
		return nil, fmt.Errorf("list blobs: %w", err)
	}
	return list, nil
}

func (s *Store) path(digest string) string {
	return filepath.Join(s.cfg.Dir, digest+s.cfg.Suffix)
}

// touch reports whether the blob exists and updates its modification time, which determines the eviction order. No
// eviction can happen between the two steps.
func (s *Store) touch(digest string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := os.Lstat(s.path(digest))
	now := time.Now()
	if err == nil && now.Sub(info.ModTime()).Abs() > s.touchInterval() {
		err = s.setUsedAt(digest, info, now)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.log.Warn("cannot update a blob's last-used time", "digest", digest, "error", err)
	}
	return !errors.Is(err, os.ErrNotExist)
}

// touchInterval is the minimum time between updates of a blob's modification time.
func (s *Store) touchInterval() time.Duration { return s.cfg.Floor / 2 }

func (s *Store) digestOf(name string) (string, bool) {
	digest, ok := strings.CutSuffix(name, s.cfg.Suffix)
	return digest, ok && digestPattern.MatchString(digest)
}
