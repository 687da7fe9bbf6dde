package runner

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/lib/display"
)

// EvictionSource is one kind of data that a node can delete to free disk space, such as mirrors, archives or images.
// It never includes data that is in use.
type EvictionSource struct {
	Name string
	// List returns the evictable items, in any order.
	List func(ctx context.Context) ([]Evictable, error)
	// Free deletes the least recently used items until it has freed the given number of bytes or nothing evictable
	// is left. It returns the number of bytes freed.
	Free func(ctx context.Context, bytes int64) (int64, error)
}

// filesystem is a file system and the eviction sources stored on it.
type filesystem struct {
	path    string
	sources []EvictionSource
}

// evictionCooldown is how long to skip eviction on a disk after nothing could be freed. Listing the candidates is
// expensive.
const evictionCooldown = time.Minute

// diskMonitor evicts data to keep the node's disks below their watermarks.
type diskMonitor struct {
	marks       Watermarks
	filesystems func(ctx context.Context) []filesystem
	measure     func(path string) (diskusage.Usage, error)
	running     func() int
	setPrewarm  func(enabled bool) // nil if the executor does not pre-warm
	log         *slog.Logger

	cooldownUntil map[string]time.Time // by path; used only by check

	lowSpace map[string]bool // paths that are full or above the high watermark; used only by check

	mu    sync.Mutex
	full  map[string]bool // by path
	paths []string        // of the file systems at the last check
}

// Full reports whether any disk is full, in which case the node accepts no jobs.
func (d *diskMonitor) Full() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.full) > 0
}

// maxExhaustedSpace limits the free space of an exhausted disk. There can be some, because a program that fails to write
// often deletes its temporary files.
const maxExhaustedSpace = 1 << 30

// exhausted returns the usage of a disk that has almost no space or inodes left, so that writes may have failed.
func (d *diskMonitor) exhausted() (usage diskusage.Usage, found bool) {
	for _, path := range d.knownPaths() {
		usage, err := d.measure(path)
		if err == nil && (usage.Size-usage.Used < min(usage.Size/100, maxExhaustedSpace) || usage.InodesAbove(99)) {
			return usage, true
		}
	}
	return diskusage.Usage{}, false
}

func (d *diskMonitor) knownPaths() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.paths
}

// detectFull records the disks that have become full since the last check. It evicts nothing, and so does not wait.
func (d *diskMonitor) detectFull() {
	for _, path := range d.knownPaths() {
		usage, err := d.measure(path)
		if err != nil { // the next check logs it
			continue
		}

		if _, full := assessDisk(usage, d.marks, diskPressure{}); full {
			d.recordFull(path, usage, true)
		}
	}
}

// check measures all disks and evicts data from those above the high watermark.
func (d *diskMonitor) check(ctx context.Context) {
	if !d.marks.enabled() {
		return
	}

	var paths []string
	for _, fsys := range d.filesystems(ctx) {
		paths = append(paths, fsys.path)
		if err := d.checkFilesystem(ctx, fsys); err != nil && ctx.Err() == nil {
			d.log.Warn("disk space check failed", "path", fsys.path, "error", err)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.paths = paths
}

func (d *diskMonitor) checkFilesystem(ctx context.Context, fsys filesystem) error {
	usage, err := d.measure(fsys.path)
	if err != nil {
		return err
	}
	pressure := diskPressure{full: d.isFull(fsys.path), idle: d.running() == 0}
	toEvict, full := assessDisk(usage, d.marks, pressure)
	d.setFull(fsys.path, usage, full)
	if toEvict == 0 {
		return nil
	}
	var evictErr error
	if time.Now().After(d.cooldownUntil[fsys.path]) {
		evictErr = d.evict(ctx, fsys, pressure)
		if usage, err = d.measure(fsys.path); err != nil {
			return err
		}
	}
	pressure.evicted, pressure.full = true, full
	_, full = assessDisk(usage, d.marks, pressure)
	d.setFull(fsys.path, usage, full)
	return evictErr
}

// evict deletes data until usage reaches the low watermark or nothing evictable is left.
func (d *diskMonitor) evict(ctx context.Context, fsys filesystem, pressure diskPressure) error {
	sources := slices.Clone(fsys.sources)
	pressure.full = true // once started, continue to the low watermark
	var total int64
	for ctx.Err() == nil {
		usage, err := d.measure(fsys.path)
		if err != nil {
			return err
		}
		toEvict, _ := assessDisk(usage, d.marks, pressure)
		if toEvict == 0 {
			break
		}
		var freed int64
		if freed, sources = d.evictRound(ctx, sources, toEvict); freed == 0 && len(sources) == 0 {
			d.cooldownUntil[fsys.path] = time.Now().Add(evictionCooldown)
			break
		}
		total += freed
	}
	if total > 0 {
		d.log.Info("freed disk space", "path", fsys.path, "freed", display.Bytes(total))
	}
	return ctx.Err()
}

// evictRound has each source free its quota, and returns the sources that may have more to evict. Errors are logged
// and otherwise ignored.
func (d *diskMonitor) evictRound(ctx context.Context, sources []EvictionSource,
	toEvict int64) (freed int64, remaining []EvictionSource) {
	lists := make([][]Evictable, len(sources))
	for i, source := range sources {
		var err error
		if lists[i], err = source.List(ctx); err != nil && ctx.Err() == nil {
			d.log.Warn("cannot list evictable data", "kind", source.Name, "error", err)
		}
	}
	for i, bytes := range splitEviction(lists, toEvict) {
		if ctx.Err() != nil { // do not delay shutdown
			return freed, nil
		}
		if bytes == 0 {
			if len(lists[i]) > 0 { // it may get a quota in a later round
				remaining = append(remaining, sources[i])
			}
			continue
		}
		n, err := sources[i].Free(ctx, bytes)
		if err != nil && ctx.Err() == nil {
			d.log.Warn("cannot free disk space", "kind", sources[i].Name, "error", err)
		}
		freed += n
		if n >= bytes {
			remaining = append(remaining, sources[i])
		}
	}
	return freed, remaining
}

func (d *diskMonitor) isFull(path string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.full[path]
}

// updatePrewarm disables pre-warming while any disk is low on space. Pre-warmed containers are removed before
// anything else is evicted, because they pin their images.
func (d *diskMonitor) updatePrewarm(path string, low bool) {
	before := len(d.lowSpace)
	if low {
		d.lowSpace[path] = true
	} else {
		delete(d.lowSpace, path)
	}
	if d.setPrewarm != nil && (before > 0) != (len(d.lowSpace) > 0) {
		d.setPrewarm(len(d.lowSpace) == 0)
	}
}

// setFull applies the result of a check.
func (d *diskMonitor) setFull(path string, usage diskusage.Usage, full bool) {
	d.updatePrewarm(path, full || usage.Used > d.marks.High.used(usage.Size) || usage.InodesAbove(diskusage.InodesHigh))
	d.recordFull(path, usage, full)
}

// recordFull records whether a disk is full, and logs changes.
func (d *diskMonitor) recordFull(path string, usage diskusage.Usage, full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if full == d.full[path] {
		return
	}
	if !full {
		delete(d.full, path)
		d.log.Info("disk has free space again; accepting jobs", "path", path, "used", formatUsage(usage))
		return
	}
	d.full[path] = true
	limit := d.marks.Low.String()
	if usage.InodesAbove(diskusage.InodesHigh) {
		limit = fmt.Sprintf("%d%% of the inodes in use", diskusage.InodesLow)
	}
	d.log.Warn(fmt.Sprintf("disk is full; not accepting jobs until the low watermark is reached (%s)", limit),
		"path", path, "used", formatUsage(usage))
}
