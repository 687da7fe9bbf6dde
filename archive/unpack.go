package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

// UnpackOptions restricts where an archive is extracted.
type UnpackOptions struct {
	Places
	// Paths are the paths that the archive was packed from. Unpack writes nowhere else. If Paths is empty, Unpack
	// may write anywhere under Root, and only there.
	Paths []string
	// Subsets names the subsets to extract. If it is empty, all entries are extracted.
	Subsets []string
	// OutsideLinks allows symbolic links to point anywhere. Set it only inside a job's container, where the job
	// could create such links itself. Without it, a link that leaves its destination is ErrUnsafe.
	OutsideLinks bool
	// SkipOutsideLinks leaves such a link out instead, and lists it in Summary.Skipped.
	SkipOutsideLinks bool
	// OnEntry, if not nil, is called with the destination of each entry, in the archive's order.
	OnEntry func(path string)
	Limits
}

// Unpack extracts an archive. It replaces existing files and keeps existing directories. After an error, the files
// extracted so far remain, because an archive's integrity is known only at its end.
func Unpack(ctx context.Context, r io.Reader, opts UnpackOptions) (Summary, error) {
	in, err := newReader(ctx, r, opts.Limits)
	if err != nil {
		return Summary{}, fmt.Errorf("unpack: %w", err)
	}
	defer in.close()
	u := &unpacker{opts: opts, in: in, seen: make(map[string]fs.FileMode), createdDirs: make(map[destPath]bool),
		jobs: make(chan *writeJob, queueDepth)}
	if err := u.unpack(ctx); err != nil {
		return Summary{}, fmt.Errorf("unpack: %w", err)
	}
	return u.summary, nil
}

// unpacker holds the state of one Unpack call. One goroutine reads the archive, and several write the small files.
type unpacker struct {
	opts        UnpackOptions
	in          *reader
	anchors     []*anchor
	seen        map[string]fs.FileMode // entries so far, by name
	createdDirs map[destPath]bool      // directories known to exist
	current     destPath
	dir         *sharedDir // open handle of the current directory
	jobs        chan *writeJob
	deferred    []deferredEntry // links come last, so that nothing is written through them
	symlinks    []deferredEntry // created so far
	summary     Summary
}

// anchor is a destination directory for entries.
type anchor struct {
	place
	anywhere bool // accepts any entry, not only those matching the pattern
	root     *os.Root
}

// destPath is a path relative to an anchor.
type destPath struct {
	anchor *anchor
	rel    string
}

// deferredEntry is a link or directory that is finished after all files are written.
type deferredEntry struct {
	Entry
	destPath
}

// writeJob is a small file to write.
type writeJob struct {
	Entry
	dir  *sharedDir
	data *[]byte
}

func (u *unpacker) unpack(ctx context.Context) (err error) {
	if err := u.initAnchors(); err != nil {
		return err
	}
	defer func() {
		for _, a := range u.anchors {
			if a.root != nil {
				err = errors.Join(err, a.root.Close())
			}
		}
	}()
	g, ctx := errgroup.WithContext(ctx)
	for range workers() {
		g.Go(func() error {
			for j := range u.jobs {
				if err := u.runJob(ctx, j); err != nil {
					return err
				}
			}
			return nil
		})
	}
	g.Go(func() error {
		defer close(u.jobs)
		err := u.entries(ctx)
		if u.dir != nil {
			err = errors.Join(err, u.dir.release())
		}
		return err
	})
	err = g.Wait()
	for j := range u.jobs { // left over after an error
		err = errors.Join(err, j.dir.release())
	}
	if err != nil {
		return err
	}
	return u.applyDeferred()
}

// initAnchors determines the allowed destinations.
func (u *unpacker) initAnchors() error {
	if len(u.opts.Paths) == 0 {
		u.anchors = []*anchor{{place: place{dir: u.opts.Root, pattern: "."}, anywhere: true}}
		return nil
	}
	for _, name := range u.opts.Paths {
		if isExclusion(name) {
			continue
		}
		p, err := u.opts.locate(name)
		if err != nil {
			return err
		}
		u.anchors = append(u.anchors, &anchor{place: p})
	}
	return nil
}

// locate returns the destination of an entry.
func (u *unpacker) locate(name string) (destPath, error) {
	for _, a := range u.anchors {
		rel, ok := a.relPath(name)
		if !ok {
			continue
		}
		if a.root == nil {
			if err := os.MkdirAll(a.dir, 0o755); err != nil { // the mode that the job's own commands would use
				return destPath{}, err
			}
			root, err := os.OpenRoot(a.dir)
			if err != nil {
				return destPath{}, err
			}
			a.root = root
		}
		return destPath{a, rel}, nil
	}
	if len(u.opts.Paths) > 0 {
		return destPath{}, fmt.Errorf("%w: %q is not under any of the paths %s", ErrUnsafe, name, strings.Join(u.opts.Paths, ", "))
	}
	return destPath{}, fmt.Errorf("%w: %q is outside the destination", ErrUnsafe, name)
}

func (u *unpacker) entries(ctx context.Context) error {
	for {
		e, err := u.in.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if !e.In(u.opts.Subsets) {
			continue
		}
		if err := u.entry(ctx, e); err != nil {
			return fmt.Errorf("%s: %w", e.Path, err)
		}
		u.summary.add(e)
	}
}

func (u *unpacker) entry(ctx context.Context, e Entry) error {
	dest, err := u.locate(e.Path)
	if err != nil {
		return err
	}
	key := dest.anchor.entryName(dest.rel)
	if _, duplicate := u.seen[key]; duplicate {
		return fmt.Errorf("%w: duplicate entry", ErrUnsafe)
	}
	if u.opts.OnEntry != nil {
		u.opts.OnEntry(path.Join(dest.anchor.dir, dest.rel))
	}
	u.seen[key] = e.Mode
	if e.Link != "" {
		u.seen[key] |= fs.ModeSymlink // also for hard links: neither exists until the end
	}
	switch {
	case e.Mode.IsDir():
		if err := u.enter(dest); err != nil {
			return err
		}
		u.deferred = append(u.deferred, deferredEntry{e, dest})
		return nil
	case dest.rel == "." || u.createdDirs[dest]:
		return fmt.Errorf("%w: entry is not a directory but has entries under it", ErrUnsafe)
	}
	if err := u.enter(destPath{dest.anchor, path.Dir(dest.rel)}); err != nil {
		return err
	}
	if e.Link != "" {
		u.deferred = append(u.deferred, deferredEntry{e, dest})
		return nil
	}
	return u.file(ctx, e)
}

// enter creates a directory and its parents, and opens it.
func (u *unpacker) enter(dest destPath) error {
	if u.dir != nil && u.current == dest {
		return nil
	}
	if err := u.mkdir(dest); err != nil {
		return err
	}
	root, err := dest.anchor.root.OpenRoot(dest.rel)
	if err != nil {
		return err
	}
	if u.dir != nil {
		err = u.dir.release()
	}
	u.dir, u.current = newSharedDir(root), dest
	return err
}

// mkdir creates a directory and its parents. It keeps an existing directory, or an existing link to a directory
// under the anchor. It rejects a path that the archive has already used for a file or link, which could redirect
// writes.
func (u *unpacker) mkdir(dest destPath) error {
	if dest.rel == "." {
		return nil
	}
	if _, ok := u.createdDirs[dest]; ok {
		return nil
	}
	if err := u.mkdir(destPath{dest.anchor, path.Dir(dest.rel)}); err != nil {
		return err
	}
	if mode, ok := u.seen[dest.anchor.entryName(dest.rel)]; ok && !mode.IsDir() {
		return fmt.Errorf("%w: %q is used as a directory after it appeared as a file", ErrUnsafe, dest.anchor.entryName(dest.rel))
	}
	err := dest.anchor.root.Mkdir(dest.rel, 0o755) // its own mode is set at the end
	if errors.Is(err, fs.ErrExist) {
		err = u.reuseDir(dest)
	}
	if err != nil {
		return err
	}
	u.createdDirs[dest] = true
	return nil
}

// reuseDir makes an existing directory writable, or replaces a file with a directory.
func (u *unpacker) reuseDir(dest destPath) error {
	info, err := dest.anchor.root.Stat(dest.rel)
	if err == nil && info.IsDir() {
		if info.Mode()&0o300 != 0o300 { // read-only, like Go's module cache
			_ = dest.anchor.root.Chmod(dest.rel, info.Mode()|0o700) // if this fails, root can still write, and other users get an error later
		}
		return nil
	}
	if err := dest.anchor.root.Remove(dest.rel); err != nil {
		return err
	}
	return dest.anchor.root.Mkdir(dest.rel, 0o755)
}

// file writes a large file directly, or queues a small file for the workers.
func (u *unpacker) file(ctx context.Context, e Entry) error {
	j := &writeJob{Entry: e, dir: u.dir}
	if e.Size > smallFileSize {
		return j.write(func(w io.Writer) error {
			buf, _ := buffers.Get().(*[]byte)
			defer buffers.Put(buf)
			if _, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{u.in.tar}, *buf); err != nil {
				return u.in.wrapError(err)
			}
			return nil
		})
	}
	j.data, _ = buffers.Get().(*[]byte)
	if _, err := io.ReadFull(u.in.tar, (*j.data)[:e.Size]); err != nil {
		buffers.Put(j.data)
		return u.in.wrapError(err)
	}
	j.dir.acquire()
	select {
	case u.jobs <- j:
		return nil
	case <-ctx.Done():
		buffers.Put(j.data)
		return errors.Join(ctx.Err(), j.dir.release())
	}
}

// runJob writes a small file, unless the operation has already failed.
func (u *unpacker) runJob(ctx context.Context, j *writeJob) error {
	defer buffers.Put(j.data)
	err := ctx.Err()
	if err == nil {
		err = j.write(func(w io.Writer) error {
			_, err := w.Write((*j.data)[:j.Size])
			return err
		})
	}
	if err = errors.Join(err, j.dir.release()); err != nil {
		return fmt.Errorf("%s: %w", j.Path, err)
	}
	return nil
}

// write creates the file. An existing file or link is removed first, never written to.
func (j *writeJob) write(fill func(io.Writer) error) error {
	root, base := j.dir.root, path.Base(j.Path)
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	f, err := root.OpenFile(base, flags, j.Mode|0o200)
	if errors.Is(err, fs.ErrExist) {
		if err := root.Remove(base); err != nil {
			return err
		}
		f, err = root.OpenFile(base, flags, j.Mode|0o200)
	}
	if err != nil {
		return err
	}
	err = fill(f)
	if err == nil {
		err = f.Chmod(j.Mode)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return root.Chtimes(base, j.ModTime, j.ModTime)
}

// applyDeferred creates the links, and then sets directory modes and times, innermost first. The times come last
// because creating a file changes its directory's time.
func (u *unpacker) applyDeferred() error {
	for _, e := range u.deferred {
		if e.Link != "" {
			if err := u.link(e); err != nil {
				return errors.Join(fmt.Errorf("%s: %w", e.Path, err), u.removeOutsideLinks())
			}
		}
	}
	if err := u.removeOutsideLinks(); err != nil {
		return err
	}
	for _, e := range slices.Backward(u.deferred) {
		if e.Mode.IsDir() {
			if err := e.setDirAttrs(); err != nil {
				return fmt.Errorf("%s: %w", e.Path, err)
			}
		}
	}
	return nil
}
