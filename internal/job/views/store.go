package views

// This file is the node's side: it creates the trees, and has them mounted.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	// storeDir is in the data directory. It has a directory for each scope, with a tree and a record for each ID.
	storeDir     = "trees"
	recordSuffix = ".json"
	// likelyFile is in the directory of a scope that has had a tree for the workspace. Like a tree, it hides the
	// image's top-level directory of that name.
	likelyFile = "has-workspace-tree"

	// JobDir is in an attempt's directory. It has the overlays, and a hard link to the record of each tree in use.
	JobDir        = "views"
	overlayPrefix = "overlay-"
	sourcePrefix  = "source-"

	maxTreeBytes = 16 << 30
	// maxJobEntries limits the work that a job can cause: each tree takes two entries of JobDir, and each overlay one.
	maxJobEntries = 100
	maxAnchor     = 64 // bytes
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
	Workspace string // on the host
	Repo      string
	Scopes    []string // of the caches that it may read
	DiskBytes int64    // its limit, or 0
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

// scopeDir returns the directory of a scope, relative to the data directory.
func scopeDir(repo, scope string) string {
	return filepath.Join(storeDir, shortHash([]byte(repo+"\x00"+scope)))
}

// Likely reports whether earlier jobs have restored trees of the job's scopes into their workspace.
func (s *Store) Likely(job Job) bool {
	return slices.ContainsFunc(job.Scopes, func(scope string) bool {
		_, err := os.Lstat(filepath.Join(s.cfg.Dir, scopeDir(job.Repo, scope), likelyFile))
		return err == nil
	})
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

	if slices.ContainsFunc(rec.Parts, func(part string) bool { return within(part, Workspace) }) {
		_ = os.WriteFile(filepath.Join(scope, likelyFile), nil, 0o600) // without it, more jobs unpack
	}
	return channel.WriteJSON(scope, id+recordSuffix, rec)
}

// createScope creates the directory of a scope. Its new time keeps Trim from deleting it while a job may run.
func (s *Store) createScope(dir string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(os.MkdirAll(dir, 0o700), os.Chtimes(dir, time.Time{}, time.Now()))
}

// Mount mounts an overlay with the trees of the job's scopes on an anchor, and sends its descriptor to the supervisor.
func (s *Store) Mount(ctx context.Context, job Job, anchor string) error {
	if anchor == "" || anchor != anchorOf(anchor, Workspace) || len(anchor) > maxAnchor {
		return errors.New("the directory cannot have a view")
	}
	if err := os.MkdirAll(filepath.Join(job.Dir, JobDir), 0o700); err != nil {
		return err
	}
	if err := checkQuota(job); err != nil {
		return err
	}

	// It fails if the anchor has an overlay.
	dir := filepath.Join(job.Dir, JobDir, overlayPrefix+hex.EncodeToString([]byte(anchor)))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(dir, upperDir), 0o755); err != nil {
		return err
	}

	return s.mount(ctx, job, dir, anchor, socketPath)
}

// Remount mounts a job's overlays again, after its container has been restarted.
func (s *Store) Remount(ctx context.Context, job Job) error {
	pattern := filepath.Join(JobDir, overlayPrefix+"*", mountedFile)
	files, _ := fs.Glob(os.DirFS(job.Dir), pattern) // it fails only for an invalid pattern
	for _, file := range files {
		dir := filepath.Dir(file)
		anchor, err := hex.DecodeString(filepath.Base(dir)[len(overlayPrefix):])
		if err == nil {
			err = s.mount(ctx, job, filepath.Join(job.Dir, dir), string(anchor), "")
		}
		if err != nil {
			return fmt.Errorf("mount the view of %s: %w", anchor, err)
		}
	}
	return nil
}

func (s *Store) mount(ctx context.Context, job Job, dir, anchor, socket string) (err error) {
	r := mountRequest{Anchor: anchor, InImage: anchor != Workspace, Socket: socket}
	if r.Dir, err = filepath.Rel(s.cfg.Dir, dir); err != nil {
		return err
	}
	if anchor == Workspace && socket != "" { // the first mount
		if r.Workspace, err = filepath.Rel(s.cfg.Dir, job.Workspace); err != nil {
			return err
		}
	}
	for _, scope := range job.Scopes {
		layer := scopeDir(job.Repo, scope)
		if err := s.createScope(filepath.Join(s.cfg.Dir, layer)); err != nil {
			return err
		}
		if !slices.Contains(r.Layers, layer) {
			r.Layers = append(r.Layers, layer)
		}
	}

	m, err := s.connect(ctx)
	if err != nil {
		return err
	}
	if r.Container, r.PID, err = s.cfg.Container(ctx, job.Ref); err != nil {
		return err
	}
	_, err = m.call(ctx, command{Mount: &r})
	return err
}
