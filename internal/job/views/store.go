package views

// This file is the node's side: it creates the trees.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	// storeDir is in the data directory. It has a layer for each scope, whose hiddenDir has a tree and a record for each ID.
	storeDir     = "trees"
	recordSuffix = ".json"

	// JobDir is in an attempt's directory. It has the overlay, and a hard link to the record of each tree in use.
	JobDir       = "views"
	overlayDir   = "overlay"
	sourcePrefix = "source-"

	maxTreeBytes = 16 << 30
	// maxJobEntries limits the work that a job can cause: each tree takes two entries of JobDir. One index of the
	// build cache can list 64 packs.
	maxJobEntries = 300
)

// Config has the dependencies of a Store.
type Config struct {
	Dir string // the data directory, which contains the attempts
	// Boot identifies this start of the host. Trees are not synced to disk, so those of another boot are not used.
	Boot string
	// Start starts Serve with Dir, and returns its standard input and output. Closing them ends it.
	Start func(ctx context.Context) (io.ReadWriteCloser, error)
	// UnpackCommand starts Unpack in the mounter.
	UnpackCommand []string
	// Container returns the ID of an attempt's container, and the PID of its first process.
	Container func(ctx context.Context, ref fsm.AttemptRef) (id string, pid int, err error)
	// Remove deletes a directory with files of any user.
	Remove func(ctx context.Context, dir string) error
}

// Job describes the attempt that uses a Store.
type Job struct {
	Ref       fsm.AttemptRef
	Dir       string
	Workspace string // on the host; empty if other containers use it, which would not see a view
	Repo      string
	Trust     string   // its trust level
	Objects   string   // the directory of its repository's objects; kept checkouts are deleted with it
	Scopes    []string // of the caches that it may read
	DiskBytes int64    // its limit, or 0
	HasUser   bool     // its pipeline names a user other than root, who must own its checkout
}

// Store has the trees of a node. It starts the mounter when a job first needs it. It is safe for concurrent use.
type Store struct {
	cfg     Config
	running sync.WaitGroup
	unpacks singleflight.Group

	mu   sync.Mutex     // held while a tree gets a user or loses its record
	busy map[string]int // the trees that are being opened, by path

	starting chan struct{} // a lock that guards mounter and closed
	mounter  *mounter
	closed   bool
	failure  atomic.Pointer[failedStart]
}

// NewStore returns the store in a data directory. The caller must close it.
func NewStore(cfg Config) *Store {
	return &Store{cfg: cfg, busy: make(map[string]int), starting: make(chan struct{}, 1)}
}

func shortHash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:12])
}

// scopeDir returns the directory with the trees of a scope, relative to the data directory. Its parent is the layer.
func scopeDir(repo, scope string) string {
	return filepath.Join(storeDir, shortHash([]byte(repo+"\x00"+scope)), hiddenDir)
}

// source is the origin of a staged archive.
type source struct {
	Scope  string `json:"scope"`
	Digest string `json:"digest"`
	Blob   string `json:"blob"` // the archive's path in the node's storage
}

// Allow lets a job open the tree of a cache that is staged under the name file. blob is the archive's path in the node's
// storage. Once that file is deleted, for example because the cache was cleared, Trim deletes the tree.
func (s *Store) Allow(job Job, file, blob string, e fsm.CacheEntry) error {
	if e.Blob.Size < MinSize {
		return nil
	}

	dir := filepath.Join(job.Dir, JobDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return channel.WriteJSON(dir, sourcePrefix+file, source{Scope: e.Scope, Digest: e.Blob.Digest, Blob: blob})
}

// checkQuota returns an error if a job has asked for too many views, or for trees beyond its disk limit.
func checkQuota(job Job) error {
	dir := filepath.Join(job.Dir, JobDir)
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) >= maxJobEntries {
		return errors.New("the job can have no more views")
	}

	var used int64
	for _, entry := range entries {
		if id, ok := strings.CutSuffix(entry.Name(), recordSuffix); ok && isID(id) {
			rec, _ := channel.ReadJSON[record](dir, entry.Name()) // use has read it
			used += rec.DiskBytes
		}
	}
	if job.DiskBytes > 0 && used > job.DiskBytes {
		return errors.New("the job's caches exceed its disk limit")
	}
	return nil
}

// Open returns the tree of a staged archive, and unpacks it if the node has none. The tree is kept until the job's JobDir
// is deleted.
func (s *Store) Open(ctx context.Context, job Job, archive string, recipe channel.Recipe) (channel.Tree, error) {
	from, err := channel.ReadJSON[source](filepath.Join(job.Dir, JobDir), sourcePrefix+filepath.Base(archive))
	if err != nil {
		return channel.Tree{}, errors.New("the file is not a cache")
	}
	if err := checkQuota(job); err != nil {
		return channel.Tree{}, err
	}

	r := unpackRequest{Recipe: recipe, Limit: min(cmp.Or(job.DiskBytes, maxTreeBytes), maxTreeBytes)}
	identity, err := json.Marshal(struct {
		Boot string
		source
		unpackRequest
	}{s.cfg.Boot, from, r})
	if err != nil {
		return channel.Tree{}, err
	}
	r.Dir = filepath.Join(scopeDir(job.Repo, from.Scope), shortHash(identity))
	r.Command = s.cfg.UnpackCommand
	if r.Archive, err = filepath.Rel(s.cfg.Dir, archive); err != nil {
		return channel.Tree{}, err
	}

	defer s.hold(r.Dir)()
	rec, err := s.use(job, r.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		if err = s.awaitTree(ctx, r, from.Blob); err == nil {
			rec, err = s.use(job, r.Dir)
		}
	}
	if err == nil && rec.Unsupported != "" {
		err = errors.New(rec.Unsupported)
	}
	return rec.Tree, err
}

// hold protects a tree from eviction until release is called.
func (s *Store) hold(tree string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy[tree]++

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.busy[tree]--
		if s.busy[tree] == 0 {
			delete(s.busy, tree)
		}
	}
}

// use returns a tree's record, and links it into the job's directory. It returns fs.ErrNotExist if there is none.
func (s *Store) use(job Job, tree string) (record, error) {
	path := filepath.Join(s.cfg.Dir, tree+recordSuffix)
	rec, err := channel.ReadJSON[record](filepath.Split(path))
	if err != nil {
		return rec, err
	}

	err = os.Link(path, filepath.Join(job.Dir, JobDir, filepath.Base(path)))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return rec, err
	}
	return rec, os.Chtimes(path, time.Time{}, time.Now())
}

// awaitTree creates a tree, once for all jobs that wait for it. That continues if ctx ends.
func (s *Store) awaitTree(ctx context.Context, r unpackRequest, blob string) error {
	done := s.unpacks.DoChan(r.Dir, func() (any, error) {
		defer s.hold(r.Dir)()
		return nil, s.create(context.WithoutCancel(ctx), r, blob)
	})

	select {
	case <-ctx.Done():
		return ctx.Err()
	case result := <-done:
		return result.Err
	}
}

func (s *Store) create(ctx context.Context, r unpackRequest, blob string) error {
	scope, id := filepath.Split(filepath.Join(s.cfg.Dir, r.Dir))
	if _, err := os.Lstat(filepath.Join(scope, id+recordSuffix)); err == nil { // another job has just created it
		return nil
	}
	if err := s.createScope(scope); err != nil {
		return err
	}

	m, err := s.connect(ctx)
	if err != nil {
		return err
	}
	rec, err := m.call(ctx, command{Unpack: &r})
	if err != nil {
		return err
	}
	rec.Boot = s.cfg.Boot
	rec.Blob = blob
	return channel.WriteJSON(scope, id+recordSuffix, rec)
}

// createScope creates the directory of a scope. Its new time keeps Trim from deleting it while a job may run.
func (s *Store) createScope(dir string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o711), os.Chtimes(dir, time.Time{}, time.Now()))
}
