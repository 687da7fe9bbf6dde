package source

import (
	"context"
	"crypto/sha1" //nolint:gosec // git's object IDs require SHA-1
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// maxRequests limits the requests for one commit. Beyond that, a fetch is cheaper. The cache keeps their results,
	// so a later commit needs fewer.
	maxRequests = 8
	maxFile     = 1 << 20 // in bytes
	maxCached   = 4 << 20 // in bytes, for all repositories
)

var (
	errTooManyRequests = errors.New("the plan reads too many files")
	errUnusualPath     = errors.New("the path is invalid or has a symbolic link")
)

// Tree is the files of a commit. After an error other than fs.ErrNotExist, the caller must use git.
type Tree struct {
	ctx      context.Context
	reader   *Reader
	client   forge.Client
	repo     repoKey
	commit   string
	root     []forge.Entry
	requests atomic.Int32
}

var _ pipeline.Tree = (*Tree)(nil)

// ReadFile implements pipeline.Tree.
func (t *Tree) ReadFile(name string) ([]byte, error) {
	entry, err := t.find(name, 0)
	if err != nil {
		return nil, err
	}
	key := objectKey{t.repo, entry.ID}
	if cached, ok := t.reader.cache.get(key); ok {
		return slices.Clone(cached.data), nil
	}
	data, err := request(t, func(ctx context.Context) ([]byte, error) {
		data, err := t.client.ReadBlob(ctx, t.repo.path, entry.ID)
		if err == nil && (len(data) > maxFile || !hasID(data, entry.ID)) {
			return nil, fmt.Errorf("%s is too large, or the forge has sent other contents", name)
		}
		return data, err
	})
	if err == nil {
		t.reader.cache.put(key, object{data: slices.Clone(data)})
	}
	return data, err
}

// ReadDir implements pipeline.Tree.
func (t *Tree) ReadDir(name string) (map[string]fs.FileMode, error) {
	entries, err := t.entries(name)
	if err != nil {
		return nil, err
	}
	types := make(map[string]fs.FileMode, len(entries))
	for _, e := range entries {
		types[e.Name] = bundle.EntryType(e.Mode)
	}
	return types, nil
}

// find returns the entry with a path. It returns fs.ErrNotExist if there is none of the wanted type.
func (t *Tree) find(name string, want fs.FileMode) (forge.Entry, error) {
	if !fs.ValidPath(name) || name == "." || strings.ContainsFunc(name, unicode.IsControl) {
		return forge.Entry{}, errUnusualPath
	}
	entries, err := t.entries(path.Dir(name))
	if err != nil {
		return forge.Entry{}, err
	}
	for _, e := range entries {
		switch kind := bundle.EntryType(e.Mode); {
		case e.Name != path.Base(name):
		case kind == want:
			return e, nil
		case kind == fs.ModeSymlink:
			return forge.Entry{}, errUnusualPath
		}
	}
	return forge.Entry{}, fs.ErrNotExist
}

func (t *Tree) entries(dir string) ([]forge.Entry, error) {
	if dir == "." {
		return t.root, nil
	}
	entry, err := t.find(dir, fs.ModeDir)
	if err != nil {
		return nil, err
	}
	key := objectKey{t.repo, entry.ID}
	if cached, ok := t.reader.cache.get(key); ok {
		return cached.entries, nil
	}
	entries, err := t.list(forge.Directory{Commit: t.commit, Path: dir, ID: entry.ID})
	if err == nil {
		t.reader.cache.put(key, object{entries: entries})
	}
	return entries, err
}

func (t *Tree) list(dir forge.Directory) ([]forge.Entry, error) {
	return request(t, func(ctx context.Context) ([]forge.Entry, error) {
		entries, err := t.client.ReadDir(ctx, t.repo.path, dir)
		incomplete := func(e forge.Entry) bool { return e.Name == "" || e.Mode == "" || e.ID == "" }
		// GitLab may respond with an empty list if it does not find the directory.
		if err == nil && (len(entries) == 0 || slices.ContainsFunc(entries, incomplete)) {
			return nil, errors.New("the forge has sent an incomplete directory")
		}
		return entries, err
	})
}

// request makes one request for a tree, within its limits.
func request[T any](t *Tree, send func(context.Context) (T, error)) (none T, err error) {
	if t.requests.Add(1) > maxRequests {
		return none, errTooManyRequests
	}
	ctx, cancel := context.WithTimeout(t.ctx, requestTimeout)
	defer cancel()
	result, err := send(ctx)
	if e, ok := errors.AsType[*forge.Error](err); ok && e.RateLimited {
		t.reader.pauseForge(t.repo, max(pause, e.RetryAfter))
	}
	if err != nil && t.ctx.Err() == nil {
		t.reader.pauseRepo(t.repo, err)
	}
	return result, err
}

// hasID reports whether id is git's object ID for a file's contents.
func hasID(data []byte, id string) bool {
	hash := sha1.New() //nolint:gosec // git's object IDs require SHA-1
	if len(id) == 2*sha256.Size {
		hash = sha256.New()
	}
	fmt.Fprintf(hash, "blob %d\x00%s", len(data), data)
	return hex.EncodeToString(hash.Sum(nil)) == id
}

type objectKey struct {
	repo repoKey
	id   string
}

// object is a file or a directory.
type object struct {
	data    []byte
	entries []forge.Entry
}

// objectCache holds the objects that were read, because few commits change a pipeline. It starts again when it is full.
// The zero value is ready to use.
type objectCache struct {
	mu      sync.Mutex
	objects map[objectKey]object
	size    int
}

func (c *objectCache) get(key objectKey) (object, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o, ok := c.objects[key]
	return o, ok
}

func (c *objectCache) put(key objectKey, o object) {
	const overhead = 200 // the approximate size of a key or an entry, in bytes
	size := len(o.data) + overhead*(1+len(o.entries))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.objects == nil || c.size+size > maxCached {
		c.objects, c.size = map[objectKey]object{}, 0
	}
	c.objects[key] = o
	c.size += size
}
