package results

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/internal/workflow/results/resultspb"
)

// cacheService serves both versions of the cache protocol. A cache is the client's archive, after archive.CacheMarker.
type cacheService struct {
	Config
	scratch *scratch
	blobs   *blobService

	lastID  atomic.Int64
	names   table[string, cacheName] // by the ID of version 1
	pending table[cacheName, *upload]
	saved   table[cacheName, bool]
}

type cacheName struct {
	Key     string `json:"key"`
	Version string `json:"version"`
}

func (c *cacheService) register(mux *http.ServeMux) {
	handleTwirp(mux, "CacheService/GetCacheEntryDownloadURL", c.getEntry)
	handleTwirp(mux, "CacheService/CreateCacheEntry", c.createEntry)
	handleTwirp(mux, "CacheService/FinalizeCacheEntryUpload", c.finalizeEntry)
	mux.Handle("GET /_apis/artifactcache/cache", handler(c.getV1))
	mux.Handle("POST /_apis/artifactcache/caches", handler(c.reserveV1))
	mux.Handle("PATCH /_apis/artifactcache/caches/{id}", handler(c.uploadV1))
	mux.Handle("POST /_apis/artifactcache/caches/{id}", handler(c.commitV1))
}

// restore returns the key and the URL of the matching cache, or empty strings. An unavailable cache is a miss.
func (c *cacheService) restore(ctx context.Context, name cacheName, restoreKeys []string) (key, url string, err error) {
	request := channel.Request{Op: channel.RestoreCache, Key: name.Key, Version: c.Paths.storedVersion(name.Version), RestoreKeys: restoreKeys}
	if err := request.CheckKeys(); err != nil {
		return "", "", invalid(err)
	}

	if name.isSccache() {
		if url := c.packedURL(ctx, name); url != "" {
			return name.Key, url, nil
		}
		return "", "", nil
	}

	response, err := c.Node.Lookup(ctx, request)
	if err != nil && ctx.Err() == nil {
		c.Warnf("cache %s was not restored: %v", name.Key, err)
	}
	if err == nil && response.Key != name.Key {
		if url := c.packedURL(ctx, name); url != "" {
			return name.Key, url, nil
		}
	}
	if !response.Found {
		return "", "", nil
	}

	path := filepath.Join(c.Node.In, response.File)
	info, err := os.Stat(path)
	if err != nil {
		return "", "", err
	}
	offset := min(int64(len(archive.CacheMarker)), info.Size())
	d := download{path: path, offset: offset, size: info.Size() - offset}
	if c.Extract != nil {
		d.extraction = &extraction{run: func(ctx context.Context) []byte { return c.Extract(ctx, response.Key, response.File) }}
	}
	return response.Key, c.blobs.downloadURL(d), nil
}

// reserve starts an upload, unless the job's scope has the cache. If the node cannot tell, the upload goes ahead: the
// index keeps the first cache that is saved under a key.
func (c *cacheService) reserve(ctx context.Context, name cacheName) (*upload, error) {
	request := channel.Request{Op: channel.CheckCache, Key: name.Key, Version: c.Paths.storedVersion(name.Version)}
	if err := request.CheckKeys(); err != nil {
		return nil, invalid(err)
	}

	u := &upload{scratch: c.scratch, limit: c.uploadLimit()}
	if name.isSccache() {
		_, exists := c.Packs().Has(ctx, name.tool(), c.packedKey(name))
		if exists || !c.pending.add(name, u) { // two compilations can have the same result
			return nil, errCacheExists
		}
		return u, nil
	}

	exists, _ := c.saved.get(name)
	if !exists {
		response, err := c.Node.Lookup(ctx, request)
		exists = err == nil && response.Found
	}
	if exists {
		return nil, errCacheExists
	}

	c.pending.put(name, u)
	return u, nil
}

func (c *cacheService) uploadLimit() int64 {
	return max(c.CacheLimit-int64(len(archive.CacheMarker)), 0)
}

var (
	errNoUpload    = errorf(http.StatusNotFound, "there is no such upload; create it first")
	errCacheExists = errorf(http.StatusConflict, "a cache with this key already exists, and cannot be changed; use another key")
)

// save hands a committed upload to the node.
func (c *cacheService) save(name cacheName, size int64) error {
	u, ok := c.pending.take(name)
	if !ok {
		return errNoUpload
	}
	path, err := u.assemble(archive.CacheMarker, size)
	if err != nil {
		return err
	}
	if name.isSccache() {
		return c.savePacked(name, path, size)
	}
	if err := c.Paths.checkPortable(path); err != nil {
		return c.reject(name, path, err)
	}

	err = c.Node.Save(channel.Request{Key: name.Key, Version: c.Paths.storedVersion(name.Version)}, path)
	switch {
	case errors.Is(err, channel.ErrTooManyCaches):
		if err := c.savePacked(name, path, size); err != nil {
			return err
		}
	case err != nil:
		return c.reject(name, path, err)
	}

	c.saved.put(name, true)
	return nil
}

// reject deletes the assembled cache at path, and reports why it was not saved.
func (c *cacheService) reject(name cacheName, path string, err error) error {
	remove(path)
	c.Warnf("cache %s was not saved: %v", name.Key, err)
	return invalid(err)
}

func (c *cacheService) getEntry(ctx context.Context, in *resultspb.CacheQuery) (*resultspb.CacheMatch, error) {
	key, url, err := c.restore(ctx, cacheName{in.Key, in.Version}, in.RestoreKeys)
	return &resultspb.CacheMatch{Ok: url != "", SignedDownloadUrl: url, MatchedKey: key}, err
}

func (c *cacheService) createEntry(ctx context.Context, in *resultspb.NewCache) (*resultspb.Upload, error) {
	u, err := c.reserve(ctx, cacheName{in.Key, in.Version})
	if err != nil {
		return nil, err
	}
	return &resultspb.Upload{Ok: true, SignedUploadUrl: c.blobs.uploadURL(u)}, nil
}

func (c *cacheService) finalizeEntry(_ context.Context, in *resultspb.UploadedCache) (*resultspb.SavedCache, error) {
	if err := c.save(cacheName{in.Key, in.Version}, in.SizeBytes); err != nil {
		return nil, err
	}
	return &resultspb.SavedCache{Ok: true, EntryId: c.lastID.Add(1)}, nil
}

func (c *cacheService) getV1(w http.ResponseWriter, r *http.Request) error {
	keys := strings.Split(r.URL.Query().Get("keys"), ",")
	key, url, err := c.restore(r.Context(), cacheName{keys[0], r.URL.Query().Get("version")}, keys[1:])
	switch {
	case err != nil:
	case url == "":
		w.WriteHeader(http.StatusNoContent)
	default:
		writeJSON(w, http.StatusOK, map[string]string{"cacheKey": key, "archiveLocation": url})
	}
	return err
}

func (c *cacheService) reserveV1(w http.ResponseWriter, r *http.Request) error {
	in, err := readJSON[struct {
		cacheName
		Size int64 `json:"cacheSize"`
	}](r)
	if err != nil {
		return err
	}
	if limit := c.uploadLimit(); limit > 0 && in.Size > limit {
		return invalid(tooLarge(limit)) // the client shows the message only with this status
	}
	if _, err := c.reserve(r.Context(), in.cacheName); err != nil {
		return err
	}
	id := c.lastID.Add(1)
	c.names.put(strconv.FormatInt(id, 10), in.cacheName)
	writeJSON(w, http.StatusCreated, map[string]int64{"cacheId": id})
	return nil
}

func (c *cacheService) uploadV1(w http.ResponseWriter, r *http.Request) error {
	name, _ := c.names.get(r.PathValue("id"))
	u, ok := c.pending.get(name)
	if !ok {
		return errNoUpload
	}
	if err := u.putRange(r); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (c *cacheService) commitV1(w http.ResponseWriter, r *http.Request) error {
	in, err := readJSON[struct{ Size int64 }](r)
	if err != nil {
		return err
	}
	name, _ := c.names.get(r.PathValue("id"))
	u, ok := c.pending.get(name)
	if !ok { // the client takes 404 for a success
		return invalid(errNoUpload)
	}
	if err := u.commitRanges(); err != nil {
		return err
	}
	if err := c.save(name, in.Size); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
