package goprog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// requestTimeout is longer than the server's own waits.
const requestTimeout = time.Minute

// remote is the client of the job's cache server. An entry there is the ID of the output, its owner, and the output.
type remote struct {
	Config
	job    owner
	accept string // the value of buildcache.AcceptFile
	client *http.Client
	failed atomic.Bool // the job is unknown or a request got no response, so no request is sent
}

func newRemote(cfg Config) *remote {
	transport := tlstrust.NewTransport("")
	transport.Proxy, transport.MaxIdleConnsPerHost, transport.DisableCompression = nil, 64, true
	r := &remote{Config: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout}}

	r.accept = buildcache.SharedFile
	if _, err := os.Stat(buildcache.ViewDir); err == nil {
		r.accept = buildcache.AnyFile
	}

	var err error
	r.job, err = directory(cfg.Dir).job()
	r.failed.Store(err != nil)
	return r
}

// do sends a request, and returns the response if it is successful, or nil.
func (r *remote) do(ctx context.Context, method string, action []byte, body io.Reader, size int64) *http.Response {
	request, err := http.NewRequestWithContext(ctx, method, r.URL+"/go/"+hex.EncodeToString(action), body)
	if err != nil || r.failed.Load() {
		return nil
	}
	request.ContentLength = size
	request.Header.Set("Authorization", "Bearer "+r.Token)
	request.Header.Set(buildcache.AcceptFile, r.accept)
	response, err := r.client.Do(request)
	if err != nil {
		r.failed.Store(true)
		return nil
	}

	response.Body = reusingBody{response.Body}
	if response.StatusCode/100 != 2 {
		response.Body.Close()
		return nil
	}
	return response
}

// reusingBody reads a short rest before it is closed, so that the connection can be reused.
type reusingBody struct{ io.ReadCloser }

func (b reusingBody) Close() error {
	_, _ = io.CopyN(io.Discard, b.ReadCloser, chunkSize) // after an error, the connection is closed
	return b.ReadCloser.Close()
}

// download adds an entry to dir, and reports whether that has worked.
func (r *remote) download(ctx context.Context, action []byte, dir directory) bool {
	response := r.do(ctx, http.MethodGet, action, nil, 0)
	if response == nil {
		return false
	}
	defer response.Body.Close()

	header := make([]byte, buildcache.GoHeaderSize)
	if _, err := io.ReadFull(response.Body, header); err != nil {
		return false
	}
	if o := owner(header[sha256.Size:]); o != (owner{}) && o != r.job {
		return false
	}

	output := header[:sha256.Size]
	if escaped := response.Header.Get(buildcache.File); escaped != "" {
		path, err := url.QueryUnescape(escaped)
		return err == nil && dir.refer(action, output, path) == nil
	}
	_, err := dir.store(action, output, response.Body, downloaded)
	return err == nil
}

// upload sends the entry of a put request, whose output is in f. The server logs a failure to store it.
func (r *remote) upload(ctx context.Context, put request, f *os.File) {
	var o owner
	if isTest, err := isTestOutcome(f, put.BodySize); isTest || err != nil {
		o = r.job
	}
	entry := io.MultiReader(bytes.NewReader(put.OutputID), bytes.NewReader(o[:]), f)
	if response := r.do(ctx, http.MethodPut, put.ActionID, entry, buildcache.GoHeaderSize+put.BodySize); response != nil {
		response.Body.Close()
	}
}
