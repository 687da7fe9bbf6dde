package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/views"
)

// Blobs is this node's blob store, with access to the blobs on other nodes.
type Blobs interface {
	// Put durably stores the contents of r, which may be at most limit bytes.
	Put(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error)
	// Path returns the local file of a blob, fetching it from another node if necessary. The file is protected from
	// eviction for one minute. Path returns ErrNoBlob if no node has the blob.
	Path(ctx context.Context, b fsm.Blob) (string, error)
	// Copy replicates a local blob to one more node and returns that node's ID, or "" if there is no other node.
	Copy(ctx context.Context, b fsm.Blob) (fsm.NodeID, error)
}

// Caches is the replicated index of caches.
type Caches interface {
	// Find returns the entry for key, or else the newest entry that matches a restore key.
	Find(ctx context.Context, repo string, scopes []string, key string, restore []string) (fsm.CacheEntry, bool, error)
	// Save adds an entry. It does not overwrite an existing key.
	Save(ctx context.Context, e fsm.CacheEntry) error
	Used(ctx context.Context, e fsm.CacheEntry) error
	// Drop deletes an entry whose blob is lost, or that is about to be replaced.
	Drop(ctx context.Context, e fsm.CacheEntry) error
}

// ErrNoBlob is returned when no node has a blob.
var ErrNoBlob = errors.New("no node has a copy")

// ArchiveLimits are the maximum sizes, in bytes, of the archives that one job may save. Zero selects the default.
type ArchiveLimits struct {
	Cache     int64 // each cache archive; default 2 GiB
	Artifacts int64 // the artifact archive; default 1 GiB
	Reports   int64 // the test report archive; default 64 MiB

	Checkpoint int64 // each checkpoint; default 2 GiB
}

func (l ArchiveLimits) withDefaults() ArchiveLimits {
	l.Cache = cmp.Or(l.Cache, 2<<30)
	l.Artifacts = cmp.Or(l.Artifacts, 1<<30)
	l.Reports = cmp.Or(l.Reports, 64<<20)
	l.Checkpoint = cmp.Or(l.Checkpoint, 2<<30)
	return l
}

// archiveTransfer moves archives between attempt directories and the blob store: inputs before a job starts, and
// outputs after it ends. Packing and unpacking happen in the job's container, not here.
type archiveTransfer struct {
	node   fsm.NodeID
	blobs  Blobs
	caches Caches
	api    apiFunc
	limits ArchiveLimits
	log    *slog.Logger
	now    func() time.Time
	// hardLink allows blobs to be hard-linked into the attempt directory instead of copied. It is safe only if the
	// job cannot write to its inputs.
	hardLink bool
	views    *views.Store        // nil if the executor has none
	uploads  chan fsm.CacheEntry // saved caches that have no second copy yet
}

// logFunc writes a system line to the job log.
type logFunc func(format string, args ...any)

// fetchInputs fetches the job's caches and artifacts, and records in the task which archives to unpack and to pack.
// It is called after the checkout and before the first step.
func (at *archiveTransfer) fetchInputs(ctx context.Context, t *executor.Task, logf logFunc) error {
	if err := listArtifacts(t); err != nil || t.Work.Spec.Workflow != nil { // actions request archives while the job runs
		return err
	}
	logMissingArtifacts(&t.Work, logf)
	if len(t.Work.Spec.Cache) == 0 && !t.Work.Spec.BuildsImages() && len(t.Work.Artifacts) == 0 {
		return nil
	}
	// The container's user must be able to read the directory. Its parent is private.
	if err := os.MkdirAll(filepath.Join(t.Dir, executor.InDir), 0o755); err != nil {
		return fmt.Errorf("create archive directory: %w", err)
	}
	if err := at.fetchCaches(ctx, t, logf); err != nil {
		return err
	}
	return at.fetchArtifacts(ctx, t, logf)
}

// collect saves the job's test reports, artifacts and caches, and returns the updated outcome. It fails only if ctx
// is done, and can then be called again.
func (at *archiveTransfer) collect(ctx context.Context, t executor.Task, o fsm.Outcome, logf logFunc) (fsm.Outcome, error) {
	at.collectReports(ctx, t, &o, logf)

	if t.Work.Spec.RunsActions() {
		o = at.collectUploads(ctx, t, o, logf)
	} else if spec := t.Work.Spec.Artifacts; spec != nil && len(artifactsToSave(spec, o.Status)) > 0 {
		o = at.collectArtifacts(ctx, t, o, logf)
	}
	if o.Status == fsm.Passed {
		at.collectCaches(ctx, t, logf)
	}
	o.Warnings = truncateWarnings(append(storedWarnings(t), o.Warnings...))
	return o, ctx.Err()
}

// stageBlob places a blob in the job's input directory.
func (at *archiveTransfer) stageBlob(ctx context.Context, t *executor.Task, b fsm.Blob, name string) error {
	from, err := at.blobs.Path(ctx, b)
	if err != nil {
		return err
	}
	return at.stageFile(ctx, t, from, name)
}

// stageFile is like stageBlob, for the blob's local file.
func (at *archiveTransfer) stageFile(ctx context.Context, t *executor.Task, from, name string) error {
	to := filepath.Join(t.Dir, executor.InDir, name)
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if at.hardLink {
		if err := os.Link(from, to); err == nil {
			return nil
		} // fall back to copying: they may be on different file systems
	}
	return copyTo(ctx, to, from)
}

func copyTo(ctx context.Context, to, from string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o444)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, contextReader{ctx, in})
	return errors.Join(err, out.Close())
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

// errNotRegular is returned when a job has replaced an archive with something other than a regular file.
var errNotRegular = errors.New("not a regular file: the job replaced the archive")

// openOutput opens an archive in the job's output directory. It returns fs.ErrNotExist if there is none. The job
// controls that directory, so openOutput does not follow symbolic links or block on a FIFO.
func openOutput(t executor.Task, name string, limit int64) (*os.File, error) {
	root, err := os.OpenRoot(t.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // opened read-only
	path := filepath.Join(executor.OutDir, name)
	for _, p := range []string{executor.OutDir, path} {
		info, err := root.Lstat(p)
		if err != nil {
			return nil, err
		}
		if info.IsDir() != (p == executor.OutDir) || !info.IsDir() && !info.Mode().IsRegular() {
			return nil, errNotRegular
		}
	}
	f, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, errNotRegular
	}
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = errNotRegular
	case info.Size() > limit:
		err = fmt.Errorf("%w: the archive is %d bytes, and the limit is %d", archive.ErrTooLarge, info.Size(), limit)
	default:
		return f, nil
	}
	return nil, errors.Join(err, f.Close())
}

// store saves an archive as a blob on this node and replicates it to a second node.
func (at *archiveTransfer) store(ctx context.Context, f io.Reader, limit int64, logf logFunc) (fsm.Blob, error) {
	digest, size, err := at.blobs.Put(ctx, f, limit)
	if err != nil {
		return fsm.Blob{}, err
	}
	return at.replicate(ctx, digest, size, logf), nil
}

// replicate copies a local blob to a second node, and returns it with its holders.
func (at *archiveTransfer) replicate(ctx context.Context, digest string, size int64, logf logFunc) fsm.Blob {
	b := fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{at.node}}
	second, err := at.blobs.Copy(ctx, b)
	if err != nil {
		logf("warning: the archive is stored on this node only: %v", err)
		return b
	}
	if second != "" {
		b.Holders = append(b.Holders, second)
	}
	return b
}

// pendingCachesFile persists an attempt's cache keys across a restart of the node. They cannot be recomputed,
// because the job may have modified the checksummed files.
const pendingCachesFile = "caches.json"

func writePendingCaches(t executor.Task, caches []pendingCache) error {
	data, err := json.Marshal(caches)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(t.Dir, pendingCachesFile), data, 0o600)
}

func readPendingCaches(t executor.Task) (caches []pendingCache, err error) {
	data, err := os.ReadFile(filepath.Join(t.Dir, pendingCachesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &caches)
	}
	return caches, err
}
