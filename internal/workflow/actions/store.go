package actions

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/blob"
)

// minIdleTime is how long a directory is protected from eviction after its last use. A caller may still be reading it.
const minIdleTime = time.Hour

// Store holds a node's unpacked copy of each commit. It is safe for concurrent use. No job can reach its directories.
type Store struct {
	dir string
	// clear removes the files of an earlier process. They were not synced, so a power failure may have damaged them.
	clear func() error

	mu      sync.Mutex
	entries map[string]*blob.Info // by directory name, which is also the Digest
}

// NewStore returns a Store that owns dir.
func NewStore(dir string) *Store {
	s := &Store{dir: dir, entries: map[string]*blob.Info{}}
	s.clear = sync.OnceValue(func() error { return os.RemoveAll(dir) })
	return s
}

func entryName(src source, sha string) string {
	sum := sha256.Sum256([]byte(src.repo + "\x00" + src.url + "\x00" + sha))
	return hex.EncodeToString(sum[:])
}

// find returns the directory of a commit, if the store has it.
func (s *Store) find(src source, sha string) (dir string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.entries[entryName(src, sha)]
	if !ok {
		return "", false
	}
	e.UsedAt = time.Now()
	return filepath.Join(s.dir, e.Digest), true
}

// tempDir creates an empty directory, which the caller must remove.
func (s *Store) tempDir() (string, error) {
	if err := errors.Join(s.clear(), os.MkdirAll(s.dir, 0o700)); err != nil {
		return "", err
	}
	return os.MkdirTemp(s.dir, ".new-")
}

// ensure returns the directory of a commit. If there is none, it calls fill with an empty one.
func (s *Store) ensure(src source, sha string, fill func(dir string) error) (string, error) {
	if dir, ok := s.find(src, sha); ok {
		return dir, nil
	}
	temp, err := s.tempDir()
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(temp) }() // the next process removes what remains
	if err := fill(temp); err != nil {
		return "", err
	}
	if err := os.Chmod(temp, 0o755); err != nil { // a job's copy gets this mode
		return "", err
	}
	e := &blob.Info{Digest: entryName(src, sha), Size: treeSize(temp), UsedAt: time.Now()}
	dir := filepath.Join(s.dir, e.Digest)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[e.Digest] == nil {
		if err := os.Rename(temp, dir); err != nil {
			return "", err
		}
	}
	s.entries[e.Digest] = e
	return dir, nil
}

func treeSize(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // an estimate is enough
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil {
			bytes += blob.DiskUsage(info.Size())
		}
		return err
	})
	return bytes
}

// List returns the directories that can be evicted, least recently used first.
func (s *Store) List() ([]blob.Info, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.idle(), s.clear()
}

func (s *Store) idle() (list []blob.Info) {
	for _, e := range s.entries {
		if time.Since(e.UsedAt).Abs() > minIdleTime {
			list = append(list, *e)
		}
	}
	slices.SortFunc(list, func(a, b blob.Info) int { return a.UsedAt.Compare(b.UsedAt) })
	return list
}

// Free evicts directories in the order of List until it has freed the given number of bytes.
func (s *Store) Free(bytes int64) (freed int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.idle() {
		if freed >= bytes {
			break
		}
		delete(s.entries, e.Digest)
		if err := os.RemoveAll(filepath.Join(s.dir, e.Digest)); err != nil {
			return freed, err
		}
		freed += e.Size
	}
	return freed, nil
}
