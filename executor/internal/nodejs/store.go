package nodejs

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/filetree"
)

const (
	// layout starts the name of each copy. Change it when the result of Extract changes.
	layout = "1-"
	// partialName is the name of a copy that is being created or removed.
	partialName = "partial"
)

// Store keeps one copy of node for each image. The modification time of a copy's directory is that of its last use.
type Store struct {
	dir  string
	lock chan struct{} // has an element while a caller reads or changes dir
}

// NewStore returns a store in dir. If dir is empty, it stores nothing.
func NewStore(dir string) *Store { return &Store{dir: dir, lock: make(chan struct{}, 1)} }

// Install replaces the directory to with the node of an image. If the store has no copy, it first calls extract with an
// empty directory.
func (s *Store) Install(ctx context.Context, imageID, to string, extract func(dir string) error) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if s.dir == "" {
		return create(to, extract)
	}
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	stored, now := filepath.Join(s.dir, layout+strings.TrimPrefix(imageID, "sha256:")), time.Now()
	err := os.Chtimes(stored, now, now)
	if errors.Is(err, fs.ErrNotExist) {
		err = s.add(stored, extract)
	}
	if err != nil {
		return err
	}
	return link(stored, to)
}

func (s *Store) add(stored string, extract func(dir string) error) error {
	partial := filepath.Join(s.dir, partialName)
	err := os.RemoveAll(partial)
	if err == nil {
		err = create(partial, extract)
	}
	if err == nil {
		err = syncTree(partial)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(partial))
	}
	return os.Rename(partial, stored)
}

// create creates dir and fills it. Every user can read the result, whatever the umask is.
func create(dir string, extract func(dir string) error) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := extract(dir); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chmod(path, 0o755))
	})
}

func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Close())
	})
}

// link recreates the tree from with hard links. It copies the files that cannot be linked.
func link(from, to string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		target := to + strings.TrimPrefix(path, from)
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return errors.Join(os.MkdirAll(target, 0o755), os.Chmod(target, 0o755))
		case os.Link(path, target) == nil:
			return nil
		}
		return filetree.Copy(path, target)
	})
}

// Evict removes the copies that no job has used since the given time, and the leftovers of a crash. It does nothing
// during Install.
func (s *Store) Evict(usedBefore time.Time) error {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	default:
		return nil
	}
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	partial := filepath.Join(s.dir, partialName)
	err = errors.Join(err, os.RemoveAll(partial))
	for _, entry := range entries {
		if info, statErr := entry.Info(); statErr == nil && info.ModTime().Before(usedBefore) {
			// Rename it first, so that a crash leaves no incomplete copy.
			err = errors.Join(err, os.Rename(filepath.Join(s.dir, entry.Name()), partial), os.RemoveAll(partial))
		}
	}
	return err
}
