package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// match is a file or directory that one of the paths names.
type match struct {
	place place
	rel   string // relative to the place
	// follow is set if the path asks for the contents of a symbolic link to a directory.
	follow  bool
	exclude []string // the patterns that apply to the path
	subset  string   // the name of the path's subset, if any
}

// split returns the directory to open for the match, and the match's name in it.
func (m match) split() (dir, base string) {
	if m.follow {
		return m.rel, "."
	}
	return path.Dir(m.rel), path.Base(m.rel)
}

// selectPath returns the matches of one path, except those inside another of its matches.
func (w *walker) selectPath(name string) ([]match, error) {
	at, err := w.opts.locate(name)
	if err != nil {
		return nil, err
	}
	base, pattern := path.Dir(at.pattern), path.Base(at.pattern)
	if hasMeta(at.pattern) {
		base, pattern = doublestar.SplitPattern(at.pattern)
	}
	found, err := w.find(at, base, pattern)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	slices.SortFunc(found, comparePaths)
	var top []match
	for _, rel := range found {
		m := match{place: at, rel: path.Join(base, rel)}
		if n := len(top); n > 0 && (top[n-1].rel == "." || strings.HasPrefix(m.rel, top[n-1].rel+"/")) {
			continue
		}
		if w.opts.Cache && !at.matches(m.rel) { // Glob simplifies an alternative such as "." or "", and Unpack does not
			return nil, fmt.Errorf("%w: %q could not be restored; list its alternatives as separate paths", ErrPath, name)
		}
		m.follow = (rel == "." || strings.HasSuffix(name, "/")) && isDir(at.path(m.rel))
		top = append(top, m)
	}
	if len(top) == 0 {
		w.missing = append(w.missing, name)
		w.noteBrokenLink(at, base)
	} else if !hasMeta(at.pattern) && !top[0].follow {
		w.noteOutsideLink(at, top[0].rel)
	}
	return top, nil
}

// find returns the paths below the directory base that match pattern. Wildcards do not descend
// into symbolic links.
func (w *walker) find(at place, base, pattern string) ([]string, error) {
	dir, err := w.openDir(at, base)
	if err != nil {
		if !errors.Is(err, fs.ErrPermission) && !isDir(at.path(base)) {
			return nil, nil
		}
		return nil, err
	}
	defer func() { _ = dir.Close() }()
	if hasMeta(pattern) {
		return doublestar.Glob(globFS{dir}, pattern, doublestar.WithNoFollow())
	}
	if _, err := dir.Lstat(pattern); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return []string{pattern}, nil
}

// globFS is like os.Root.FS, but also opens names that are not UTF-8. Otherwise wildcards would miss their files.
type globFS struct{ root *os.Root }

var _ fs.StatFS = globFS{}

func (g globFS) Open(name string) (fs.File, error) {
	if !validPath(name) {
		return nil, fs.ErrInvalid
	}
	return g.root.Open(name)
}

// Stat keeps the caller from opening a FIFO, which would block.
func (g globFS) Stat(name string) (fs.FileInfo, error) {
	if !validPath(name) {
		return nil, fs.ErrInvalid
	}
	return g.root.Stat(name)
}

// openDir opens a directory below a place. It follows a symbolic link out of the place only with
// PackOptions.FollowLinks.
func (w *walker) openDir(at place, rel string) (*os.Root, error) {
	if w.opts.FollowLinks {
		return os.OpenRoot(at.path(rel))
	}
	root, err := os.OpenRoot(at.dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	dir, err := root.OpenRoot(rel)
	if err == nil {
		return dir, nil
	}
	if link := at.firstLink(rel); link != "" {
		resolved, err := at.resolve(rel)
		if err != nil {
			return nil, err
		}
		if !filepath.IsLocal(resolved) {
			return nil, fmt.Errorf("%s is a %w", at.entryName(link), ErrOutsideLink)
		}
		return root.OpenRoot(resolved) // os.Root rejects an absolute link even if it stays inside
	}
	return nil, err
}

// noteBrokenLink explains a missing path that leads through a link without a target.
func (w *walker) noteBrokenLink(at place, rel string) {
	link := at.firstLink(rel)
	if link == "" {
		return
	}
	if _, err := at.resolve(link); err != nil {
		w.warnings = append(w.warnings, at.entryName(link)+
			" is a symbolic link whose target does not exist in the job's own image; copy the files into the workspace")
	}
}

// noteOutsideLink warns if a path names a link whose target is not saved with it.
func (w *walker) noteOutsideLink(at place, rel string) {
	if !isLink(at.path(rel)) {
		return
	}
	if resolved, err := at.resolve(rel); err == nil && filepath.IsLocal(resolved) {
		return
	}
	name, advice := at.entryName(rel), "copy its target into the workspace"
	if w.opts.FollowLinks && isDir(at.path(rel)) {
		advice = "write " + name + "/ to save the files behind it"
	}
	w.warnings = append(w.warnings, name+" is a symbolic link, and only the link is saved; "+advice)
}

func (p place) path(rel string) string { return filepath.Join(p.dir, filepath.FromSlash(rel)) }

// firstLink returns the shortest prefix of rel that is a symbolic link, or "" if there is none.
func (p place) firstLink(rel string) string {
	prefix := ""
	for part := range strings.SplitSeq(rel, "/") {
		if prefix = path.Join(prefix, part); prefix != "." && isLink(p.path(prefix)) {
			return prefix
		}
	}
	return ""
}

// resolve returns rel without symbolic links, relative to the place. It opens no file.
func (p place) resolve(rel string) (string, error) {
	dir, err := filepath.EvalSymlinks(p.dir)
	if err != nil {
		return "", err
	}
	target, err := filepath.EvalSymlinks(p.path(rel))
	if err != nil {
		return "", err
	}
	return filepath.Rel(dir, target)
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// isDir reports whether path is a directory or a symbolic link to one.
func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// comparePaths orders paths so that a directory is followed by its contents.
func comparePaths(a, b string) int {
	key := func(p string) string {
		if p == "." {
			return ""
		}
		return strings.ReplaceAll(p, "/", "\x00")
	}
	return strings.Compare(key(a), key(b))
}
