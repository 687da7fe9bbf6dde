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
	entries map[string]*entry // by directory name, which is also the Digest
}

// entry is one directory of a Store.
type entry struct {
	blob.Info
	contents contents // when it was unpacked
}

// contents changes if a file of a directory is deleted or truncated.
type contents struct {
	files int
	bytes int64
}

// NewStore returns a Store that owns dir.
func NewStore(dir string) *Store {
	s := &Store{dir: dir, entries: map[string]*entry{}}
	s.clear = sync.OnceValue(func() error { return os.RemoveAll(dir) })
	return s
}

func entryName(src source, sha string) string {
	sum := sha256.Sum256([]byte(src.repo + "\x00" + src.url + "\x00" + sha))
	return hex.EncodeToString(sum[:])
}

// find returns the directory of a commit, if the store has it whole. An operator or a program that frees disk space may
// have deleted files, and a job could then fail, or pass without running the action.
func (s *Store) find(src source, sha string) (dir string, ok bool) {
	e, ok := s.use(entryName(src, sha))
	if !ok {
		return "", false
	}

	dir = filepath.Join(s.dir, e.Digest)
	if found, _ := measure(dir); found == e.contents {
		return dir, true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[e.Digest] == e { // another job may have replaced it
		delete(s.entries, e.Digest)
	}
	return "", false
}

// use returns an entry, and protects it from eviction.
func (s *Store) use(name string) (*entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	e, ok := s.entries[name]
	if ok {
		e.UsedAt = time.Now()
	}
	return e, ok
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

	e := &entry{Digest: entryName(src, sha), UsedAt: time.Now()}
	e.contents, e.Size = measure(temp)
	dir := filepath.Join(s.dir, e.Digest)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[e.Digest] != nil {
		return dir, nil
	}

	if err := os.RemoveAll(dir); err != nil { // a damaged copy
		return "", err
	}
	if err := os.Rename(temp, dir); err != nil {
		return "", err
	}
	s.entries[e.Digest] = e
	return dir, nil
}

// measure returns the contents of a directory, and the disk space that it takes.
func measure(dir string) (c contents, diskBytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // an error omits files
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}

		diskBytes += blob.DiskUsage(info.Size())
		if !d.IsDir() {
			c.files++
			c.bytes += info.Size()
		}
		return nil
	})
	return c, diskBytes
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
			list = append(list, e.Info)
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
