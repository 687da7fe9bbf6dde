package runner

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/shirou/gopsutil/v4/disk"
)

// Shelf is one kind of what a node keeps for later, and can do without: mirrors,
// archives, images. What runs or is in use is not on it.
type EvictionSource struct {
	Name string
	// List gives what may go, in any order.
	List func(ctx context.Context) ([]Evictable, error)
	// Free has the least recently used go until that many bytes are free, or none
	// is left that may go, and gives the bytes that it freed.
	Free func(ctx context.Context, bytes int64) (int64, error)
}

// place is a file system, and what lies on it.
type filesystem struct {
	path    string
	sources []EvictionSource
}

// fruitless is how long after it could free nothing a disk isn't cleared again: to
// find what may go is work.
const evictionCooldown = time.Minute

// diskWatch keeps room on the node's disks.
type diskMonitor struct {
	marks       Watermarks
	filesystems func(ctx context.Context) []filesystem
	measure     func(path string) (diskUsage, error)
	running     func() int
	setPrewarm  func(room bool) // nil where nothing is made ahead
	log         *slog.Logger

	cooldownUntil map[string]time.Time // until when a place is not cleared again; of look's goroutine

	lowSpace map[string]bool // the places above their high mark, and the full ones; of look's goroutine

	mu   sync.Mutex
	full map[string]bool // by the place's path
}

// Full reports whether the node can take no jobs.
func (d *diskMonitor) Full() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.full) > 0
}

// look measures all disks, and clears those that are above their marks.
func (d *diskMonitor) check(ctx context.Context) {
	if !d.marks.enabled() {
		return
	}
	for _, p := range d.filesystems(ctx) {
		if err := d.lookAt(ctx, p); err != nil && ctx.Err() == nil {
			d.log.Warn("keep room on the disk", "path", p.path, "error", err)
		}
	}
}

func (d *diskMonitor) lookAt(ctx context.Context, p filesystem) error {
	l, err := d.measure(p.path)
	if err != nil {
		return err
	}
	s := diskPressure{full: d.isFull(p.path), idle: d.running() == 0}
	free, full := assessDisk(l, d.marks, s)
	d.setFull(p.path, l, full)
	if free == 0 {
		return nil
	}
	var evictErr error
	if time.Now().After(d.cooldownUntil[p.path]) {
		evictErr = d.evict(ctx, p, s)
		if l, err = d.measure(p.path); err != nil {
			return err
		}
	}
	s.evicted, s.full = true, full
	_, full = assessDisk(l, d.marks, s)
	d.setFull(p.path, l, full)
	return evictErr
}

// clear has things go until the low mark is reached, or nothing is left.
func (d *diskMonitor) evict(ctx context.Context, p filesystem, s diskPressure) error {
	sources := slices.Clone(p.sources)
	s.full = true // down to the low mark, once begun
	var total int64
	for ctx.Err() == nil {
		l, err := d.measure(p.path)
		if err != nil {
			return err
		}
		free, _ := assessDisk(l, d.marks, s)
		if free == 0 {
			break
		}
		var freed int64
		if freed, sources = d.evictRound(ctx, sources, free); freed == 0 && len(sources) == 0 {
			d.cooldownUntil[p.path] = time.Now().Add(evictionCooldown)
			break
		}
		total += freed
	}
	if total > 0 {
		d.log.Info("made room on the disk", "path", p.path, "freed", formatBytes(total))
	}
	return ctx.Err()
}

// round has each shelf give up its share, and gives those that have more. What fails
// is logged, and done without.
func (d *diskMonitor) evictRound(ctx context.Context, sources []EvictionSource, free int64) (freed int64, remaining []EvictionSource) {
	lists := make([][]Evictable, len(sources))
	for i, source := range sources {
		var err error
		if lists[i], err = source.List(ctx); err != nil && ctx.Err() == nil {
			d.log.Warn("look for what can go", "kind", source.Name, "error", err)
		}
	}
	for i, bytes := range splitEviction(lists, free) {
		if ctx.Err() != nil { // whoever ends has no time for all of them
			return freed, nil
		}
		if bytes == 0 {
			if len(lists[i]) > 0 { // its turn may come
				remaining = append(remaining, sources[i])
			}
			continue
		}
		n, err := sources[i].Free(ctx, bytes)
		if err != nil && ctx.Err() == nil {
			d.log.Warn("make room on the disk", "kind", sources[i].Name, "error", err)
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

// ration tells whether there is room for what is made ahead, when that changes. It goes
// before anything that was in use does: it would keep the images that it is made of.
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

// note keeps whether a disk is full, and says so when that changes.
func (d *diskMonitor) setFull(path string, l diskUsage, full bool) {
	d.updatePrewarm(path, full || l.used > d.marks.High.used(l.size))
	d.mu.Lock()
	defer d.mu.Unlock()
	if full == d.full[path] {
		return
	}
	if !full {
		delete(d.full, path)
		d.log.Info("there is room on the disk again: this node takes jobs", "path", path, "used", l.String())
		return
	}
	d.full[path] = true
	d.log.Warn(fmt.Sprintf("the disk is full: this node takes no jobs until there is room (%s)", d.marks.Low), "path", path, "used", l.String())
}

// measure asks the file system that holds path. What is kept for root counts as
// neither used nor free.
func measureDisk(path string) (diskUsage, error) {
	u, err := disk.Usage(path)
	if err != nil {
		return diskUsage{}, fmt.Errorf("measure disk: %w", err)
	}
	return diskUsage{size: int64(u.Used + u.Free), used: int64(u.Used)}, nil // no disk has 8 EiB
}

// sameDisk reports whether two folders lie on one file system.
func sameDisk(a, b string) bool {
	device := func(path string) (uint64, bool) {
		info, err := os.Stat(path)
		if err != nil {
			return 0, false
		}
		s, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return 0, false
		}
		return uint64(s.Dev), true //nolint:unconvert // it is not the same type everywhere
	}
	x, known := device(a)
	y, ok := device(b)
	return known && ok && x == y
}
