package pullcache

// This file has the node's side of the cache: its directory and its size.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/diskusage"
)

// The cache may use the smaller of maxSize and 1/diskShare of its file system.
const (
	maxSize   = 20 << 30
	diskShare = 10
)

func sizeLimit(dir string) int64 {
	usage, err := diskusage.Measure(dir)
	if err != nil {
		return maxSize
	}
	return min(usage.Size/diskShare, maxSize)
}

// Cache is the pull cache of a node. A proxy can still read a blob that is removed while it is open.
type Cache struct{ dir string }

// In returns the cache in a node's data directory. It need not exist.
func In(dataDir string) Cache { return Cache{filepath.Join(dataDir, "pulls", "blobs")} }

// Create creates the directory that the proxies mount, and returns its path. They run as another user, and the node may
// not be root. The directory is therefore writable for all, inside one that only the node can enter.
func (c Cache) Create() (string, error) {
	parent := filepath.Dir(c.dir)
	if err := errors.Join(os.MkdirAll(c.dir, 0o700), os.Chmod(parent, 0o700), os.Chmod(c.dir, 0o777)); err != nil {
		return "", fmt.Errorf("create the pull cache: %w", err)
	}
	return c.dir, nil
}

// Blob describes a file of the cache.
type Blob struct {
	Size int64
	Used time.Time

	path string
}

// List returns the blobs, least recently used first. It removes the downloads of proxies that have ended.
func (c Cache) List() ([]Blob, error) {
	entries, err := os.ReadDir(c.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the pull cache: %w", err)
	}

	var blobs []Blob
	for _, entry := range entries {
		path := filepath.Join(c.dir, entry.Name())
		info, err := entry.Info()
		switch {
		case err != nil || !info.Mode().IsRegular():
		case !strings.HasPrefix(entry.Name(), downloadPrefix):
			blobs = append(blobs, Blob{Size: info.Size(), Used: info.ModTime(), path: path})
		case !isLocked(path):
			_ = os.Remove(path) // the next call tries again
		}
	}
	slices.SortFunc(blobs, func(a, b Blob) int { return a.Used.Compare(b.Used) })
	return blobs, nil
}

func isLocked(path string) bool {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	return syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

// Free removes the least recently used blobs until it has freed want bytes or none is left.
func (c Cache) Free(want int64) (freed int64, err error) {
	blobs, err := c.List()
	if err != nil {
		return 0, err
	}
	return remove(blobs, want)
}

// Trim removes the least recently used blobs that exceed the cache's size.
func (c Cache) Trim() error { return c.trimTo(sizeLimit(c.dir)) }

func (c Cache) trimTo(limit int64) error {
	blobs, err := c.List()
	if err != nil {
		return err
	}

	var size int64
	for _, blob := range blobs {
		size += blob.Size
	}
	_, err = remove(blobs, size-limit)
	return err
}

func remove(blobs []Blob, want int64) (freed int64, err error) {
	for _, blob := range blobs {
		if freed >= want {
			break
		}
		if err := os.Remove(blob.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return freed, fmt.Errorf("evict from the pull cache: %w", err)
		}
		freed += blob.Size
	}
	return freed, nil
}
