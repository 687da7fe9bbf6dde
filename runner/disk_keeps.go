package runner

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	// imageAge is when an image counts as last used where the executor can't say.
	defaultImageAge = 24 * time.Hour
	// logAge is how long a log stays whatever room it takes: people read them.
	minLogAge = 24 * time.Hour
	// imagesWithin bounds one question about images.
	imageQueryTimeout = 30 * time.Second
)

// imageStore is an executor that keeps images.
type imageStore interface {
	// Images lists the names of those that are here.
	Images(ctx context.Context) ([]string, error)
	// Tidy removes images, least recently used first, until want bytes are free or
	// none is left that may go.
	Tidy(ctx context.Context, want int64) (freed int64, err error)
}

// datedImages is one that knows when the image that Tidy would remove next was last
// used; ok is false where there is none.
type imageLRU interface {
	NextImage(ctx context.Context) (used time.Time, ok bool, err error)
}

// rooted is one whose images lie in a folder of their own, on whatever disk.
type imageRooter interface {
	Root(ctx context.Context) (string, error)
}

// diskLoop looks after the disks every now and then and after each attempt, and
// finds out which images are here.
func (r *Runner) diskLoop(ctx context.Context) error {
	ticker := time.NewTicker(r.cfg.DiskEvery)
	defer ticker.Stop()
	r.images.refresh(ctx)
	for wasFull := false; ; {
		r.disk.check(ctx)
		if full := r.disk.Full(); full != wasFull {
			wasFull = full
			select {
			case r.diskFullChanged <- struct{}{}:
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

// places are the node's disks: that of the data directory, and that of the images
// where it is another.
func (r *Runner) filesystems(ctx context.Context) []filesystem {
	data := filesystem{path: r.cfg.Dir, sources: append(slices.Clone(r.cfg.Shelves), r.logEvictionSource(), r.retainedEvictionSource())}
	if r.images.store == nil {
		return []filesystem{data}
	}
	if root := r.images.rootDir(ctx); root != "" && !sameDisk(root, r.cfg.Dir) {
		return []filesystem{data, {path: root, sources: []EvictionSource{r.images.evictionSource()}}}
	}
	data.sources = append(data.sources, r.images.evictionSource())
	return []filesystem{data}
}

// Borrowed lists the object stores that the checkouts of living attempts refer to:
// their mirrors must stay.
func (r *Runner) ObjectDirsInUse() []string {
	r.mu.Lock()
	var commits []fsm.Commit
	for _, a := range r.attempts {
		if a.state.alive() {
			commits = append(commits, a.work.Commit)
		}
	}
	r.mu.Unlock()
	var dirs []string
	for _, k := range r.retained.all() {
		if k.Objects != "" {
			dirs = append(dirs, k.Objects)
		}
	}
	for _, c := range commits {
		if dir := r.cfg.Checkout.ObjectsDir(c); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// logShelf is that of ended attempts' folders.
func (r *Runner) logEvictionSource() EvictionSource {
	return EvictionSource{Name: "logs", List: func(ctx context.Context) ([]Evictable, error) {
		logs, err := r.oldLogs(ctx, time.Now().Add(-minLogAge))
		var list []Evictable
		for _, l := range logs {
			list = append(list, Evictable{Bytes: l.bytes, Used: l.modified})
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

// oldLogs are those of before, oldest first.
func (r *Runner) oldLogs(ctx context.Context, before time.Time) ([]storedLog, error) {
	logs, err := r.storedLogs(ctx)
	logs = slices.DeleteFunc(logs, func(l storedLog) bool { return !l.modified.Before(before) })
	slices.SortFunc(logs, func(a, b storedLog) int { return a.modified.Compare(b.modified) })
	return logs, err
}

// imagesHere is what is known of the executor's images.
type imageInventory struct {
	store imageStore // nil where the executor has none
	warn  func(msg string, args ...any)
	root  string // once it is known; of the disks' loop

	mu     sync.Mutex
	names  []string
	failed bool
}

func newImageInventory(e Executor, warn func(msg string, args ...any)) *imageInventory {
	store, _ := e.(imageStore)
	return &imageInventory{store: store, warn: warn}
}

// list gives the images' names.
func (h *imageInventory) list() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.names
}

// folder is where they lie; empty where the executor can't say, or not on this
// machine.
func (h *imageInventory) rootDir(ctx context.Context) string {
	store, ok := h.store.(imageRooter)
	if !ok || h.root != "" {
		return h.root
	}
	ctx, cancel := context.WithTimeout(ctx, imageQueryTimeout)
	defer cancel()
	if root, err := store.Root(ctx); err == nil { // else it is asked again
		if _, err := os.Stat(root); err == nil {
			h.root = root
		}
	}
	return h.root
}

// refresh asks for the images; what is known stays where that fails.
func (h *imageInventory) refresh(ctx context.Context) {
	if h.store == nil {
		return
	}
	queryCtx, cancel := context.WithTimeout(ctx, imageQueryTimeout)
	defer cancel()
	names, err := h.store.Images(queryCtx)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		if !h.failed && ctx.Err() == nil {
			h.warn("list images", "error", err)
		}
		h.failed = true
		return
	}
	h.failed, h.names = false, names
}

// shelf has the images go one at a time: their sizes are not known before.
func (h *imageInventory) evictionSource() EvictionSource {
	return EvictionSource{Name: "images", Free: h.store.Tidy, List: func(ctx context.Context) ([]Evictable, error) {
		dated, ok := h.store.(imageLRU)
		if !ok {
			return []Evictable{{Used: time.Now().Add(-defaultImageAge)}}, nil
		}
		used, ok, err := dated.NextImage(ctx)
		if err != nil || !ok {
			return nil, err
		}
		return []Evictable{{Used: used}}, nil
	}}
}
