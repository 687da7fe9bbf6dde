package localrun

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/runner"
)

// singleBundle is the path of the only bundle. It implements checkout.BundleSource.
type singleBundle string

func (b singleBundle) Path(context.Context, string, []fsm.NodeID) (string, error) {
	return string(b), nil
}

// localBlobs is a blob store without replication.
type localBlobs struct{ *blob.Store }

var _ runner.Blobs = localBlobs{}

// Path implements runner.Blobs.
func (b localBlobs) Path(ctx context.Context, want fsm.Blob) (string, error) {
	path, err := b.Store.Path(ctx, want)
	return path, storage.TranslateError(err)
}

// Copy implements runner.Blobs. It does nothing, because there is no other node.
func (localBlobs) Copy(context.Context, fsm.Blob) (fsm.NodeID, error) { return "", nil }

// localCaches is the cache index in the in-process state.
type localCaches struct{ *inProcessCluster }

var (
	_ runner.Caches     = localCaches{}
	_ cacheindex.Lister = localCaches{}
)

// List implements cacheindex.Lister.
func (c localCaches) List(_ context.Context, repo string, scopes []string, prefix string) ([]fsm.CacheEntry, error) {
	return c.replica.State().CachesWithPrefix(repo, scopes, prefix), nil
}

// Find implements runner.Caches.
func (c localCaches) Find(
	_ context.Context, repo string, scopes []string, key string, restore []string,
) (fsm.CacheEntry, bool, error) {
	e, ok := c.replica.State().Cache(repo, scopes, key, restore)
	return e, ok, nil
}

// Save implements runner.Caches.
func (c localCaches) Save(ctx context.Context, e fsm.CacheEntry) error {
	return c.propose(ctx, fsm.Command{SaveCache: &fsm.SaveCache{Entry: e}})
}

// Used implements runner.Caches.
func (c localCaches) Used(ctx context.Context, e fsm.CacheEntry) error {
	return c.propose(ctx, fsm.Command{UseCache: &fsm.UseCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key}})
}

// Drop implements runner.Caches.
func (c localCaches) Drop(ctx context.Context, e fsm.CacheEntry) error {
	drop := fsm.DropCache{Repo: e.Repo, Scope: e.Scope, Key: e.Key, Digest: e.Blob.Digest}
	return c.propose(ctx, fsm.Command{DropCache: &drop})
}

func (c localCaches) propose(ctx context.Context, command fsm.Command) error {
	_, err := c.proposer.Propose(ctx, command)
	return err
}

// cacheIndexFile keeps the cache index between runs.
const cacheIndexFile = "caches.json"

// loadCacheIndex returns commands that restore the caches of earlier runs. An unreadable index is not fatal, because jobs
// recreate their caches.
func (r *localRun) loadCacheIndex() (commands []fsm.Command) {
	data, err := os.ReadFile(filepath.Join(r.dataDir, cacheIndexFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var entries []fsm.CacheEntry
	if err == nil {
		err = json.Unmarshal(data, &entries)
	}
	if err != nil {
		r.out.Notef("cannot load the caches of earlier runs: %v", err)
	}
	for _, e := range entries {
		if r.blobs.Has(e.Blob.Digest) {
			commands = append(commands, fsm.Command{SaveCache: &fsm.SaveCache{Entry: e}})
		}
	}
	return commands
}

// saveCacheIndex writes the cache index for the next run.
func (r *localRun) saveCacheIndex() error {
	var entries []*fsm.CacheEntry
	for e := range r.replica.State().Caches() {
		entries = append(entries, e)
	}
	data, err := json.Marshal(entries)
	if err == nil {
		err = os.WriteFile(filepath.Join(r.dataDir, cacheIndexFile), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the cache index: %w", err)
	}
	return nil
}

// unpackArtifacts unpacks each job's artifacts into a subdirectory of Config.ArtifactsDir.
func (r *localRun) unpackArtifacts(ctx context.Context, s *fsm.State, id fsm.BuildID) error {
	if r.cfg.ArtifactsDir == "" {
		return nil
	}
	for j := range s.Jobs(id) {
		a, ok := j.Current()
		if !ok || a.Artifacts == nil {
			continue
		}
		if err := r.unpackJobArtifacts(ctx, j.Name, *a.Artifacts); err != nil {
			return fmt.Errorf("unpack artifacts of job %s: %w", j.Name, err)
		}
	}
	return nil
}

func (r *localRun) unpackJobArtifacts(ctx context.Context, job string, a fsm.Artifacts) (err error) {
	f, _, err := r.blobs.Open(a.Archive.Digest)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	dir := filepath.Join(r.cfg.ArtifactsDir, strings.ReplaceAll(job, "/", "_")) // matrix values can contain slashes
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	sum, err := archive.Unpack(ctx, f, archive.UnpackOptions{
		Root: dir, Subsets: a.Uploaded(), SkipOutsideLinks: true,
	})
	for _, link := range sum.Skipped {
		r.out.Notef("%s: skipped %q: the symbolic link leads out of %s", job, link, dir)
	}
	if err == nil {
		r.out.Notef("%s: %s in %s", job, display.Count(sum.Files, "file"), dir)
	}
	return err
}
