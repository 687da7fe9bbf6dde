package pullcache

// This file reads and writes the cache's directory, which the proxies of all jobs share. A complete blob has the name
// from fileName. A download has a temporary name, and its writer holds a lock on it.

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/job/registry"
)

const (
	digestPrefix   = "sha256:"
	downloadPrefix = "download-"
)

// store is the cache's directory. An error of the disk never fails a pull: the blob is then not cached.
type store struct{ dir string }

// fileName returns the path of the blob that a response offers. The same digest has another path for other servers and
// for another repository, because a server can claim to have any digest.
func (s store) fileName(d read, resp *http.Response) (string, bool) {
	route, ok := registry.Route(resp)
	sum := sha256.Sum256([]byte(strings.Join([]string{d.repository, d.reference, route}, "\n")))
	return filepath.Join(s.dir, hex.EncodeToString(sum[:])), ok
}

// serve sends the blob that offer begins, and closes offer. If the blob is not cached, it does neither.
func (s store) serve(w http.ResponseWriter, r *http.Request, d read, offer *http.Response) bool {
	name, ok := s.fileName(d, offer)
	if !ok {
		return false
	}
	file, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	discard(offer)

	_ = os.Chtimes(name, time.Time{}, time.Now()) // for the order of eviction
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Docker-Content-Digest", d.reference)
	http.ServeContent(w, r, "", time.Time{}, file)
	return true
}

// discard closes a response, which may be nil. It reads a single byte first, so that the connection can be reused.
func discard(resp *http.Response) {
	if resp == nil {
		return
	}
	if resp.ContentLength == 1 {
		_, _ = io.Copy(io.Discard, resp.Body)
	}
	_ = resp.Body.Close()
}

// save makes resp store its blob while the body is read.
func (s store) save(d read, resp *http.Response) {
	name, ok := s.fileName(d, resp)
	limit := sizeLimit(s.dir)
	if !ok || resp.ContentLength > limit {
		return
	}
	file, err := os.CreateTemp(s.dir, downloadPrefix)
	if err != nil {
		return
	}

	body := &download{
		ReadCloser: resp.Body, length: resp.ContentLength, limit: limit,
		digest: d.reference, name: name, file: file, sum: sha256.New(),
	}
	resp.Body = body

	// The node, which is another user, opens the file to test the lock.
	if errors.Join(syscall.Flock(int(file.Fd()), syscall.LOCK_EX), file.Chmod(0o644)) != nil {
		body.abandon()
	}
}

// download is the body of a blob, which is copied to a file while it is read.
type download struct {
	io.ReadCloser
	length int64 // -1 if it is unknown
	limit  int64
	digest string
	name   string // of the complete blob

	file    *os.File // nil when nothing more is written
	sum     hash.Hash
	written int64
}

// Read stores the blob before it returns the last bytes, because the job may end as soon as it has them.
func (d *download) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if d.file == nil {
		return n, err
	}

	d.sum.Write(p[:n])
	d.written += int64(n)
	if _, writeErr := d.file.Write(p[:n]); writeErr != nil || d.written > d.limit {
		d.abandon()
	} else if err == io.EOF || d.written == d.length {
		d.commit()
	}
	return n, err
}

func (d *download) commit() {
	matches := digestPrefix+hex.EncodeToString(d.sum.Sum(nil)) == d.digest
	if !matches || d.file.Sync() != nil || os.Rename(d.file.Name(), d.name) != nil {
		d.abandon()
		return
	}
	_ = d.file.Close()
	d.file = nil
}

func (d *download) abandon() {
	if d.file == nil {
		return
	}
	_ = os.Remove(d.file.Name()) // otherwise Cache.Trim removes it
	_ = d.file.Close()
	d.file = nil
}

func (d *download) Close() error {
	d.abandon()
	return d.ReadCloser.Close()
}
