package reportfinder

// This file lists the files that may be reports. It makes no system call for a single file.

import (
	"context"
	"path"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	maxDepth       = 32
	maxDirectories = 100_000
	maxWalkers     = 8
	// maxOldLeaves limits the unchanged directories without subdirectories that are read. They have most files of a
	// checkout, and a report only if a step has overwritten one.
	maxOldLeaves = 300
	// leafLinks is the number of links to a directory without subdirectories. File systems that do not count them have 1.
	leafLinks = 2
)

// walker reads directories in parallel. It skips those that it cannot read.
type walker struct {
	since   int64 // history.start
	workers errgroup.Group
	visited atomic.Int64

	mu        sync.Mutex
	dirs      []*directory
	oldLeaves []*directory // not read yet
}

// walk returns the directories that it has read: top, and those below it.
func (w *walker) walk(ctx context.Context, top int) []*directory {
	w.workers.SetLimit(min(runtime.GOMAXPROCS(0), maxWalkers))
	w.enter(ctx, top, &directory{path: "."})
	_ = w.workers.Wait() // they return no error

	sortByRank(w.oldLeaves)
	for _, d := range w.oldLeaves[:min(len(w.oldLeaves), maxOldLeaves)] {
		if fd, ok := d.reopen(top); ok {
			d.read(fd)
			closeFD(fd)
			w.dirs = append(w.dirs, d)
		}
	}
	return w.dirs
}

// enter visits a subdirectory of parent, in another goroutine if one is available.
func (w *walker) enter(ctx context.Context, parent int, d *directory) {
	var stat unix.Stat_t
	err := unix.Fstatat(parent, path.Base(d.path), &stat, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil || stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		return
	}
	if d.depth > maxDepth || w.visited.Add(1) > maxDirectories || ctx.Err() != nil {
		return
	}

	d.id = fileID(&stat)
	d.changed = stat.Mtim.Nano() >= w.since
	if !d.changed && stat.Nlink == leafLinks {
		w.addTo(&w.oldLeaves, d)
		return
	}

	fd, err := unix.Openat(parent, path.Base(d.path), readFlags|unix.O_DIRECTORY, 0)
	if err != nil {
		return
	}
	if !w.workers.TryGo(func() error { w.visit(ctx, fd, d); return nil }) {
		w.visit(ctx, fd, d)
	}
}

// visit reads a directory and its subdirectories, and closes fd.
func (w *walker) visit(ctx context.Context, fd int, d *directory) {
	defer closeFD(fd)

	d.read(fd)
	w.addTo(&w.dirs, d)

	for _, name := range d.subdirs {
		w.enter(ctx, fd, &directory{path: path.Join(d.path, name), depth: d.depth + 1})
	}
}

func (w *walker) addTo(list *[]*directory, d *directory) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*list = append(*list, d)
}
