package views

// This file moves the parts of a tree to their places in an overlay. It runs in the supervisor, as the job's user.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// maxMoves limits the renames into directories that exist. With more, unpacking is as fast.
const maxMoves = 2000

// part is a part of a tree. Both paths are in one overlay.
type part struct{ from, to string }

// placement is the plan for one tree.
type placement struct {
	recipe channel.Recipe
	moves  []move
	merged []mergedDir // the outermost first
}

type move struct {
	from, to string
	mode     fs.FileMode
}

// mergedDir is a directory of the tree that the job already has.
type mergedDir struct {
	from, to string
	info     fs.FileInfo // of from
}

// place gives the job the files of a tree. If it returns errUnsupported, it has changed no file.
func place(tree channel.Tree, recipe channel.Recipe, parts []part) error {
	p := &placement{recipe: recipe}
	for _, part := range parts {
		if err := errors.Join(checkParent(part.to), p.plan(part.from, part.to, true)); err != nil {
			return err
		}
	}

	if err := copyDeep(tree.Deep, parts); err != nil {
		return err
	}

	parentMode := fs.FileMode(0o755)
	if recipe.Client {
		parentMode = 0o777
	}
	for _, part := range parts {
		if err := os.MkdirAll(filepath.Dir(part.to), parentMode); err != nil {
			return err
		}
	}

	if err := p.apply(); err != nil {
		return err
	}
	for _, group := range tree.Links {
		if err := relink(group, parts); err != nil {
			return err
		}
	}
	return nil
}

// checkParent returns errUnsupported if new files would get the group of the nearest existing parent.
func checkParent(path string) error {
	info, err := os.Stat(filepath.Dir(path))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return checkParent(filepath.Dir(path))
	case err == nil && info.Mode()&fs.ModeSetgid != 0:
		return unsupported("a directory has the setgid bit")
	}
	return err
}

// plan records how from gets to its place. Like unpacking, it replaces files and keeps directories.
func (p *placement) plan(from, to string, outermost bool) error {
	source, err := os.Lstat(from)
	if err != nil {
		return err
	}

	existing, err := os.Lstat(to)
	switch {
	case len(p.moves) == maxMoves:
		return unsupported("most of its directories exist")
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case source.IsDir() != existing.IsDir():
		return unsupported("a file and a directory have the same path")
	case source.IsDir() && !p.isOrdinary(existing):
		return unsupported("a directory exists with another owner or mode")
	case source.IsDir() && (outermost || !isEmpty(to)): // a process is more likely to be in an outermost one
		return p.planMerge(mergedDir{from: from, to: to, info: source})
	}

	p.moves = append(p.moves, move{from: from, to: to, mode: source.Mode()})
	return nil
}

func (p *placement) planMerge(dir mergedDir) error {
	entries, err := os.ReadDir(dir.from)
	if err != nil {
		return unsupported("a directory cannot be read")
	}

	p.merged = append(p.merged, dir)
	for _, entry := range entries {
		if err := p.plan(filepath.Join(dir.from, entry.Name()), filepath.Join(dir.to, entry.Name()), false); err != nil {
			return err
		}
	}
	return nil
}

// isOrdinary reports whether the job's user could have created a directory, and can write to it.
func (p *placement) isOrdinary(dir fs.FileInfo) bool {
	stat, ok := dir.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == p.recipe.UID && int(stat.Gid) == p.recipe.GID &&
		dir.Mode()&0o700 == 0o700 && dir.Mode()&(fs.ModeSetgid|fs.ModeSetuid|fs.ModeSticky) == 0
}

func isEmpty(dir string) bool {
	file, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer file.Close()
	names, _ := file.Readdirnames(1) // a directory that cannot be read fails the rename
	return len(names) == 0
}

func (p *placement) apply() error {
	for _, dir := range p.merged {
		if err := os.Chmod(dir.from, 0o700); err != nil {
			return err
		}
	}

	for _, m := range p.moves {
		if err := m.apply(); err != nil {
			return err
		}
	}

	for _, dir := range slices.Backward(p.merged) {
		if err := errors.Join(os.Chtimes(dir.to, time.Time{}, dir.info.ModTime()), os.Chmod(dir.to, dir.info.Mode())); err != nil {
			return err
		}
	}
	return nil
}

func (m move) apply() error {
	rename := func() error { // os.Rename refuses to replace an empty directory
		if err := syscall.Rename(m.from, m.to); err != nil {
			return fmt.Errorf("move %s: %w", filepath.Base(m.to), err)
		}
		return nil
	}
	if !m.mode.IsDir() || m.mode&0o200 != 0 {
		return rename()
	}

	// Only root can move a read-only directory, such as those of Go's module cache.
	if err := os.Chmod(m.from, 0o700); err != nil {
		return err
	}
	return errors.Join(rename(), os.Chmod(m.to, m.mode))
}
