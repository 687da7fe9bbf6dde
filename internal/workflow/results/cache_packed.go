package results

// This file keeps caches in the packs of the build cache. An ordinary cache costs an entry in the replicated state and
// several requests to the node, which is too much for a client that saves one for each compiled file. So sccache's
// caches are packed, and so are all others once a job has saved channel.MaxCaches. They match only by their exact key.

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/codepr/narwhal/archive"
)

// Packs is the job's build cache. *packstore.Store implements it.
type Packs interface {
	Get(ctx context.Context, tool, key string) (body io.ReadCloser, size int64, found bool)
	Has(ctx context.Context, tool, key string) (size int64, found bool)
	Put(tool, key string, body io.Reader) error
}

// isSccache reports whether sccache itself has chosen the name. The version of actions/cache is a digest.
func (n cacheName) isSccache() bool {
	return strings.HasPrefix(n.Key, "sccache/") && strings.HasPrefix(n.Version, "sccache-")
}

// tool returns the name under which the build cache counts the hits and misses. The file that sccache reads and writes
// when it starts is not a compilation.
func (n cacheName) tool() string {
	if n.isSccache() && n.Key != "sccache/.sccache_check" {
		return "sccache"
	}
	return "actions"
}

// packedKey is unique, because a key has no comma.
func (c *cacheService) packedKey(name cacheName) string {
	return name.Key + "," + c.Paths.storedVersion(name.Version)
}

// packedURL returns the URL of a packed cache, or "".
func (c *cacheService) packedURL(ctx context.Context, name cacheName) string {
	get := func(ctx context.Context) io.ReadCloser {
		body, _, _ := c.Packs().Get(ctx, name.tool(), c.packedKey(name))
		return body
	}

	if size, found := c.Packs().Has(ctx, name.tool(), c.packedKey(name)); found {
		return c.blobs.downloadURL(download{size: size, stream: get})
	}

	if body := get(ctx); body != nil { // no download follows, so this call counts the miss
		body.Close()
	}
	return ""
}

// savePacked adds the assembled cache at path to the packs.
func (c *cacheService) savePacked(name cacheName, path string, size int64) error {
	defer remove(path)

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	body := io.NewSectionReader(f, int64(len(archive.CacheMarker)), size)
	if err := c.Packs().Put(name.tool(), c.packedKey(name), body); err != nil {
		return errorf(http.StatusBadRequest, "some caches are not saved: %v", err) // the build cache logs it once
	}
	return nil
}

// forwardReader reads a stream at offsets that do not decrease.
type forwardReader struct {
	io.ReadCloser
	offset int64
}

func (r *forwardReader) ReadAt(p []byte, offset int64) (int, error) {
	if offset < r.offset {
		return 0, errors.ErrUnsupported
	}
	if _, err := io.CopyN(io.Discard, r.ReadCloser, offset-r.offset); err != nil {
		return 0, err
	}

	n, err := io.ReadFull(r.ReadCloser, p)
	r.offset = offset + int64(n)
	return n, err
}
