package reportfinder

// This file lists the files that may be reports. It makes no system call for a single file.

import (
	"context"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	maxDepth       = 32
	maxDirectories = 100_000
	maxWalkers     = 8
	// maxOtherNames is the number of files in a directory above which only those with likely names are read.
	maxOtherNames = 200

	readFlags = unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
)

// directory has the names of the regular files in a directory that may be reports.
type directory struct {
	path    string
	depth   int
	changed bool     // an entry was added or removed since the job's start
	likely  []string // see isLikelyName
	other   []string // empty unless the directory has changed
}

// isSkippedDir reports whether a directory holds dependencies, caches or the inputs of tests.
func isSkippedDir(name string) bool {
	switch name {
	case "node_modules", "site-packages", "dist-packages", "vendor", ".cache", ".cargo", ".gradle", ".m2",
		"testdata", "fixtures", "__fixtures__":
		return true
	}
	return strings.Contains(name, "@v") // Go's module cache
}

// isLikelyName reports whether tools or their users commonly give such a name to a report.
func isLikelyName(name string) bool {
	switch path.Ext(name) {
	case ".xml", ".junit", ".info", ".lcov", ".out", ".cov", ".coverprofile":
		return true
	case "", ".txt", ".dat":
		return strings.Contains(name, "cov")
	}
	return false
}

// walker reads directories in parallel. It skips those that it cannot read.
type walker struct {
	since   int64 // history.start
	workers errgroup.Group
	visited atomic.Int64

	mu        sync.Mutex
	dirs      []*directory
	checkouts []string // the directories that have .git
}

func (w *walker) walk(ctx context.Context, root *os.Root) {
	top, err := root.Open(".")
	if err != nil {
		return
	}
	defer top.Close()

	w.workers.SetLimit(min(runtime.GOMAXPROCS(0), maxWalkers))
	w.enter(ctx, int(top.Fd()), &directory{path: "."})
	_ = w.workers.Wait() // they return no error
}

// enter visits a subdirectory of parent, in another goroutine if one is available.
func (w *walker) enter(ctx context.Context, parent int, d *directory) {
	if d.depth > maxDepth || w.visited.Add(1) > maxDirectories || ctx.Err() != nil {
		return
	}

	fd, err := unix.Openat(parent, path.Base(d.path), readFlags&^unix.O_NONBLOCK|unix.O_DIRECTORY, 0)
	if err != nil {
		return
	}

	if !w.workers.TryGo(func() error { w.visit(ctx, fd, d); return nil }) {
		w.visit(ctx, fd, d)
	}
}

// visit reads a directory and its subdirectories, and closes fd.
func (w *walker) visit(ctx context.Context, fd int, d *directory) {
	file := os.NewFile(uintptr(fd), d.path)
	defer file.Close()

	var stat unix.Stat_t
	d.changed = unix.Fstat(fd, &stat) == nil && stat.Mtim.Nano() >= w.since

	subdirs, isCheckout := d.read(file)
	if len(d.other) > maxOtherNames {
		d.other = nil
	}

	w.mu.Lock()
	if len(d.likely)+len(d.other) > 0 {
		w.dirs = append(w.dirs, d)
	}
	if isCheckout {
		w.checkouts = append(w.checkouts, d.path)
	}
	w.mu.Unlock()

	for _, name := range subdirs {
		w.enter(ctx, fd, &directory{path: path.Join(d.path, name), depth: d.depth + 1})
	}
}

// read fills in the names of d.
func (d *directory) read(file *os.File) (subdirs []string, isCheckout bool) {
	for {
		entries, err := file.ReadDir(1024)
		for _, e := range entries {
			switch name := e.Name(); {
			case name == ".git":
				isCheckout = true
			case e.IsDir() && !isSkippedDir(name):
				subdirs = append(subdirs, name)
			case !e.Type().IsRegular():
			case isLikelyName(name):
				d.likely = append(d.likely, name)
			case d.changed && len(d.other) <= maxOtherNames:
				d.other = append(d.other, name)
			}
		}

		if err != nil {
			return subdirs, isCheckout
		}
	}
}
