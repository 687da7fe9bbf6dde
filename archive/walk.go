package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/bmatcuk/doublestar/v4"
)

// walker finds the files to pack, in an order that depends only on their names.
type walker struct {
	*packer
	exclude []string
	place   place
	seen    map[string]bool      // entries emitted so far
	entered map[string]bool      // directories that the paths lead through, by entry name
	linked  map[fileID]string    // first entry name of each file with hard links
	emit    func(it *item) error // passes an entry to the readers and the writer

	subset         string            // the subset of the current match
	subsets        map[string]string // Entry.Subsets by entry name; nil unless there are several subsets
	findingSubsets bool              // the walk only fills subsets
}

// walk sends the entries matched by the paths to the readers and the writer.
func (p *packer) walk(ctx context.Context) error {
	w := &walker{packer: p, seen: make(map[string]bool), entered: make(map[string]bool), linked: make(map[fileID]string)}
	w.emit = func(it *item) error {
		if it.Mode.IsRegular() && it.Link == "" && it.Size <= smallFileSize {
			it.ready = make(chan struct{})
			select {
			case p.reads <- it:
			case <-ctx.Done():
				it.release()
				return ctx.Err()
			}
		}
		select {
		case p.ordered <- it:
			return nil
		case <-ctx.Done():
			it.awaitRead()
			it.release()
			return ctx.Err()
		}
	}
	return w.packPaths()
}

// packPaths packs the matches of all paths. It selects every match first, so that it knows which symbolic links the
// paths lead through.
func (w *walker) packPaths() error {
	subsets := w.opts.Subsets
	if len(subsets) == 0 {
		subsets = []Subset{{Paths: w.opts.Paths, Exclude: w.opts.Exclude}}
	}
	var matches []match
	for _, subset := range subsets {
		found, err := w.selectSubset(subset)
		if err != nil {
			return err
		}
		matches = append(matches, found...)
	}
	if len(subsets) > 1 {
		if err := w.findSubsets(matches); err != nil {
			return err
		}
	}
	for _, m := range matches {
		if err := w.match(m); err != nil {
			return err
		}
	}
	return nil
}

// selectSubset returns the matches of a subset's paths.
func (w *walker) selectSubset(subset Subset) (matches []match, err error) {
	for i, name := range subset.Paths {
		if isExclusion(name) {
			continue
		}
		exclude, err := subset.exclusions(i)
		if err != nil {
			return nil, err
		}
		found, err := w.selectPath(name)
		if err != nil {
			return nil, err
		}
		for _, m := range found {
			m.exclude, m.subset = exclude, subset.Name
			matches = append(matches, m)
			for dir, _ := m.split(); dir != "."; dir = path.Dir(dir) {
				w.entered[m.place.entryName(dir)] = true
			}
			for dir := path.Clean(m.place.prefix); dir != path.Dir(dir); dir = path.Dir(dir) {
				w.entered[dir] = true
			}
		}
	}
	return matches, nil
}

// match packs one match.
func (w *walker) match(m match) error {
	w.place, w.exclude, w.subset = m.place, m.exclude, m.subset
	if w.inExcludedDir(m.rel) {
		return nil
	}
	dir, base := m.split()
	parent, err := w.openDir(m.place, dir)
	if err != nil {
		return fmt.Errorf("%s: %w", w.place.entryName(m.rel), err)
	}
	f := newSharedDir(parent)
	return errors.Join(w.visit(f, base, m.rel), f.release())
}

// visit packs the entry base of the directory parent, recursively if the entry is a directory.
func (w *walker) visit(parent *sharedDir, base, rel string) error {
	name := w.place.entryName(rel)
	if w.excluded(name) {
		return nil
	}
	info, err := parent.root.Lstat(base)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // deleted since the directory was read
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if err := w.entry(parent, base, name, info); err != nil {
		return err
	}
	if !info.IsDir() {
		return nil
	}
	sub, err := parent.root.OpenRoot(base)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	inner := newSharedDir(sub)
	return errors.Join(w.visitDir(inner, rel), inner.release())
}

func (w *walker) visitDir(dir *sharedDir, rel string) error {
	d, err := dir.root.Open(".")
	if err != nil {
		return fmt.Errorf("%s: %w", w.place.entryName(rel), err)
	}
	names, err := d.Readdirnames(-1)
	if err = errors.Join(err, d.Close()); err != nil {
		return fmt.Errorf("%s: %w", w.place.entryName(rel), err)
	}
	slices.Sort(names)
	for _, base := range names {
		if err := w.visit(dir, base, path.Join(rel, base)); err != nil {
			return err
		}
	}
	return nil
}

// entry emits one entry, unless it was already emitted.
func (w *walker) entry(parent *sharedDir, base, name string, info fs.FileInfo) (err error) {
	// A link that another path leads through is stored as a directory. It cannot be both.
	if w.seen[name] || w.entered[name] && info.Mode()&fs.ModeSymlink != 0 {
		return nil
	}
	if w.findingSubsets {
		w.addToSubset(name)
		return nil
	}
	w.seen[name] = true
	it := &item{base: base, Entry: Entry{Path: name, Mode: info.Mode() & (fs.ModeType | modeBits), ModTime: info.ModTime()}}
	it.Subsets = cmp.Or(w.subsets[name], w.subset)
	switch {
	case info.IsDir():
	case info.Mode()&fs.ModeSymlink != 0:
		if it.Link, err = parent.root.Readlink(base); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	case info.Mode().IsRegular():
		if it.Link = w.hardLinkTarget(name, info); it.Link == "" {
			it.Size, it.dir = info.Size(), parent.acquire()
		}
	default:
		it.skip = true
	}
	return w.emit(it)
}

// hardLinkTarget returns the name under which the same file is already in the archive, or "".
func (w *walker) hardLinkTarget(name string, info fs.FileInfo) string {
	id, multiple := identify(info)
	if !w.opts.HardLinks || !multiple {
		return ""
	}
	other := w.linked[id]
	if other == "" {
		w.linked[id] = name
	}
	return other
}

func (w *walker) excluded(name string) bool {
	return slices.ContainsFunc(w.exclude, func(pattern string) bool { return doublestar.MatchUnvalidated(pattern, name) })
}
