package views

// This file deletes the trees that no job uses. A later job can create them again from their archives.

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// Limits of the unused trees. The disk watermarks can delete them earlier.
const (
	maxIdleBytes = 20 << 30
	maxIdleTime  = 7 * 24 * time.Hour
)

// scopePattern matches the results of scopeDir.
const scopePattern = storeDir + "/*/" + hiddenDir

// trashPrefix starts the name of a tree that is being deleted.
const trashPrefix = "trash-"

// Idle is a tree that no job uses.
type Idle struct {
	Bytes int64
	Used  time.Time

	path    string // relative to the data directory
	invalid bool   // it is incomplete or of another boot, or its archive has been deleted
}

// List returns the idle trees, the least recently used first.
func (s *Store) List() []Idle { return s.list(scopePattern) }

// list is List for the scopes that match a pattern.
func (s *Store) list(scopes string) (list []Idle) {
	paths, _ := fs.Glob(os.DirFS(s.cfg.Dir), scopes+"/*") // it fails only for an invalid pattern
	seen := make(map[string]bool)
	for _, path := range paths {
		tree := strings.TrimSuffix(strings.TrimSuffix(path, recordSuffix), stagingSuffix)
		if seen[tree] || !isID(filepath.Base(tree)) {
			continue
		}
		seen[tree] = true

		s.mu.Lock()
		used, idle := s.isIdle(tree)
		s.mu.Unlock()
		if idle {
			rec, err := channel.ReadJSON[record](s.cfg.Dir, tree+recordSuffix)
			_, errBlob := os.Lstat(rec.Blob)
			invalid := err != nil || rec.Boot != s.cfg.Boot || errors.Is(errBlob, fs.ErrNotExist)
			list = append(list, Idle{Bytes: max(rec.DiskBytes, 1), Used: used, path: tree, invalid: invalid})
		}
	}

	slices.SortFunc(list, func(a, b Idle) int { return a.Used.Compare(b.Used) })
	return list
}

func isID(name string) bool { return len(name) == len(shortHash(nil)) }

// isIdle also returns the time of the last use, which is zero for an incomplete tree. The caller holds mu.
func (s *Store) isIdle(tree string) (used time.Time, idle bool) {
	var stat syscall.Stat_t
	err := syscall.Lstat(filepath.Join(s.cfg.Dir, tree+recordSuffix), &stat)
	if err != nil {
		return time.Time{}, errors.Is(err, fs.ErrNotExist) && s.busy[tree] == 0
	}
	return time.Unix(stat.Mtim.Unix()), stat.Nlink == 1 && s.busy[tree] == 0
}

// Free deletes the least recently used trees until it has freed the given number of bytes.
func (s *Store) Free(ctx context.Context, bytes int64) (freed int64, err error) {
	for _, tree := range s.List() {
		if freed < bytes && s.discard(tree.path) {
			freed += tree.Bytes
		}
	}
	return freed, s.emptyTrash(ctx)
}

// Trim deletes the trees that are invalid or exceed the limits.
func (s *Store) Trim(ctx context.Context) error {
	var kept int64
	for _, tree := range slices.Backward(s.List()) {
		if tree.invalid || time.Since(tree.Used) > maxIdleTime || kept+tree.Bytes > maxIdleBytes {
			s.discard(tree.path)
		} else {
			kept += tree.Bytes
		}
	}

	s.removeEmptyScopes()
	return s.emptyTrash(ctx)
}

// discard moves a tree to the trash, unless a job has started to use it.
func (s *Store) discard(tree string) (discarded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, idle := s.isIdle(tree); !idle {
		return false
	}

	path := filepath.Join(s.cfg.Dir, tree)
	if err := os.Remove(path + recordSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	for _, dir := range []string{path, path + stagingSuffix} {
		// A node that is not root can rename it only within its parent. If that fails, the next call tries again.
		_ = os.Rename(dir, filepath.Join(filepath.Dir(dir), trashPrefix+rand.Text()))
	}
	return true
}

func (s *Store) emptyTrash(ctx context.Context) (err error) {
	paths, _ := fs.Glob(os.DirFS(s.cfg.Dir), scopePattern+"/"+trashPrefix+"*") // it fails only for an invalid pattern
	for _, path := range paths {
		err = errors.Join(err, ctx.Err())
		if ctx.Err() == nil {
			err = errors.Join(err, s.cfg.Remove(ctx, filepath.Join(s.cfg.Dir, path)))
		}
	}
	return err
}

// removeEmptyScopes deletes the directories of scopes that have had no tree and no new overlay for a long time.
func (s *Store) removeEmptyScopes() {
	s.mu.Lock()
	defer s.mu.Unlock()

	scopes, _ := fs.Glob(os.DirFS(s.cfg.Dir), scopePattern) // it fails only for an invalid pattern
	for _, scope := range scopes {
		dir := filepath.Join(s.cfg.Dir, scope)
		if info, err := os.Lstat(dir); err != nil || time.Since(info.ModTime()) < maxIdleTime {
			continue
		}

		if os.Remove(dir) == nil { // it fails if there is a tree
			_ = os.Remove(filepath.Dir(dir))
		}
	}
}
