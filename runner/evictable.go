package runner

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/pullcache"
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/link"
)

const (
	// defaultImageAge is the assumed time since an image was last used, if the executor does not know.
	defaultImageAge = 24 * time.Hour
	// minLogAge is how long a job log is protected from eviction, so that users can read it.
	minLogAge = 24 * time.Hour
	// imageQueryTimeout limits one image query to the executor.
	imageQueryTimeout = 30 * time.Second
)

// imageStore is an executor that stores images.
type imageStore interface {
	// Images lists the names of the local images.
	Images(ctx context.Context) ([]string, error)
	// Tidy removes images, least recently used first, until it has freed want bytes or no removable image is left.
	Tidy(ctx context.Context, want int64) (freed int64, err error)
}

// imageLRU is an imageStore that knows when the next image that Tidy would remove was last used. ok is false if
// there is no such image.
type imageLRU interface {
	NextImage(ctx context.Context) (used time.Time, ok bool, err error)
}

// dirLister is an imageStore that keeps data in its own directories, possibly on other disks. The first has the images.
type dirLister interface {
	StorageDirs(ctx context.Context) ([]string, error)
}

// diskLoop checks the disks periodically and after each attempt. It also refreshes the list of local images.
func (r *Runner) diskLoop(ctx context.Context) error {
	ticker := time.NewTicker(r.cfg.DiskEvery)
	defer ticker.Stop()
	r.images.refresh(ctx)
	for wasFull := false; ; {
		if err := pullcache.In(r.cfg.Dir).Trim(); err != nil {
			r.log.Warn("cannot trim the pull cache", "error", err)
		}
		r.trimTrees(ctx)
		r.disk.check(ctx)
		if full := r.disk.Full(); full != wasFull {
			wasFull = full
			select {
			case r.refusalChanged <- struct{}{}:
			default:
			}
			if r.cfg.Full != nil {
				r.cfg.Full(full)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			r.images.refresh(ctx)
		case <-r.attemptEnded:
		}
	}
}

// filesystems returns the file system of the data directory, and those of the executor's directories that differ.
func (r *Runner) filesystems(ctx context.Context) []filesystem {
	all := []filesystem{{path: r.cfg.Dir,
		sources: append(slices.Clone(r.cfg.Shelves), r.logEvictionSource(), r.retainedEvictionSource(),
			r.actionEvictionSource(), r.pullEvictionSource())}}
	if store := r.archives.views; store != nil {
		all[0].sources = append(all[0].sources, treeEvictionSource(store))
	}
	if r.images.store == nil {
		return all
	}
	var images int // the index of their file system
	for i, dir := range r.images.storageDirs(ctx) {
		if !slices.ContainsFunc(all, func(f filesystem) bool { return diskusage.SameDisk(f.path, dir) }) {
			all = append(all, filesystem{path: dir})
		}
		if i == 0 {
			images = len(all) - 1
		}
	}
	all[images].sources = append(all[images].sources, r.images.evictionSource())
	return all
}

// ObjectDirsInUse lists the git object directories that the workspaces of running attempts and retained jobs use.
// Their mirrors must not be evicted.
func (r *Runner) ObjectDirsInUse() []string {
	r.mu.Lock()
	var works []*link.Work
	for _, a := range r.attempts {
		if a.state.alive() {
			works = append(works, &a.work)
		}
	}
	r.mu.Unlock()
	var dirs []string
	for _, retained := range r.retained.all() {
		if retained.Objects != "" {
			dirs = append(dirs, retained.Objects)
		}
	}
	for _, w := range works {
		if dir := r.objectsDir(w); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// logEvictionSource evicts the directories of closed attempts.
func (r *Runner) logEvictionSource() EvictionSource {
	return EvictionSource{Name: "logs", List: func(ctx context.Context) ([]Evictable, error) {
		logs, err := r.oldLogs(ctx, time.Now().Add(-minLogAge))
		var list []Evictable
		for _, l := range logs {
			list = append(list, Evictable{Bytes: l.bytes, Used: diskusage.EvictLast(l.modified)})
		}
		return list, err
	}, Free: func(ctx context.Context, bytes int64) (freed int64, err error) {
		logs, err := r.oldLogs(ctx, time.Now().Add(-minLogAge))
		for _, l := range logs {
			if freed >= bytes || err != nil {
				break
			}
			if err = os.RemoveAll(filepath.Join(r.cfg.Dir, "attempts", l.name)); err == nil {
				freed += l.bytes
			}
		}
		return freed, err
	}}
}

// pullEvictionSource evicts the layers that private engines have pulled.
func (r *Runner) pullEvictionSource() EvictionSource {
	cache := pullcache.In(r.cfg.Dir)
	return EvictionSource{
		Name: "pulls",
		List: func(context.Context) (list []Evictable, err error) {
			blobs, err := cache.List()
			for _, blob := range blobs {
				list = append(list, Evictable{Bytes: max(blob.Size, 1), Used: blob.Used})
			}
			return list, err
		},
		Free: func(_ context.Context, bytes int64) (int64, error) { return cache.Free(bytes) },
	}
}

// oldLogs returns the logs last written before the given time, oldest first.
func (r *Runner) oldLogs(ctx context.Context, before time.Time) ([]storedLog, error) {
	logs, err := r.storedLogs(ctx)
	logs = slices.DeleteFunc(logs, func(l storedLog) bool { return !l.modified.Before(before) })
	slices.SortFunc(logs, func(a, b storedLog) int { return a.modified.Compare(b.modified) })
	return logs, err
}

// imageInventory caches the list of the executor's images.
type imageInventory struct {
	store imageStore // nil if the executor has no images
	warn  func(msg string, args ...any)
	dirs  []string // empty until known; used only by diskLoop

	mu     sync.Mutex
	names  []string
	failed bool
}

func newImageInventory(e Executor, warn func(msg string, args ...any)) *imageInventory {
	store, _ := e.(imageStore)
	return &imageInventory{store: store, warn: warn}
}

// list returns the image names.
func (i *imageInventory) list() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.names
}

// storageDirs returns the executor's directories on this host, as far as they are known.
func (i *imageInventory) storageDirs(ctx context.Context) []string {
	if store, ok := i.store.(dirLister); ok && len(i.dirs) == 0 {
		ctx, cancel := context.WithTimeout(ctx, imageQueryTimeout)
		defer cancel()
		i.dirs, _ = store.StorageDirs(ctx) // on error, the next call retries
	}
	return i.dirs
}

// refresh reloads the image list. If that fails, the previous list is kept.
func (i *imageInventory) refresh(ctx context.Context) {
	if i.store == nil {
		return
	}
	queryCtx, cancel := context.WithTimeout(ctx, imageQueryTimeout)
	defer cancel()
	names, err := i.store.Images(queryCtx)
	i.mu.Lock()
	defer i.mu.Unlock()
	if err != nil {
		if !i.failed && ctx.Err() == nil {
			i.warn("cannot list images", "error", err)
		}
		i.failed = true
		return
	}
	i.failed, i.names = false, names
}

// evictionSource evicts images one at a time, because their sizes are not known in advance.
func (i *imageInventory) evictionSource() EvictionSource {
	return EvictionSource{Name: "images", Free: i.store.Tidy, List: func(ctx context.Context) ([]Evictable, error) {
		lru, ok := i.store.(imageLRU)
		if !ok {
			return []Evictable{{Used: time.Now().Add(-defaultImageAge)}}, nil
		}
		used, ok, err := lru.NextImage(ctx)
		if err != nil || !ok {
			return nil, err
		}
		return []Evictable{{Used: used}}, nil
	}}
}
