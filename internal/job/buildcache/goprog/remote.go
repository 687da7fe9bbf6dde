package goprog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// requestTimeout is longer than the server's own waits.
const requestTimeout = time.Minute

const headerSize = 2 * sha256.Size // of an entry

// remote is the client of the job's cache server. An entry there is the ID of the output, its owner, and the output.
type remote struct {
	Config
	job    owner
	client *http.Client
	failed atomic.Bool // the job is unknown or a request got no response, so no request is sent
}

func newRemote(cfg Config) *remote {
	transport := tlstrust.NewTransport("")
	transport.Proxy, transport.MaxIdleConnsPerHost, transport.DisableCompression = nil, 64, true
	r := &remote{Config: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout}}
	var err error
	r.job, err = directory(cfg.Dir).job()
	r.failed.Store(err != nil)
	return r
}

// do sends a request, and returns the body of a successful response or nil.
func (r *remote) do(ctx context.Context, method string, action []byte, body io.Reader, size int64) io.ReadCloser {
	request, err := http.NewRequestWithContext(ctx, method, r.URL+"/go/"+hex.EncodeToString(action), body)
	if err != nil || r.failed.Load() {
		return nil
	}
	request.ContentLength = size
	request.Header.Set("Authorization", "Bearer "+r.Token)
	response, err := r.client.Do(request)
	if err != nil {
		r.failed.Store(true)
		return nil
	}
	if response.StatusCode/100 != 2 {
		finish(response.Body)
		return nil
	}
	return response.Body
}

// finish closes a body. It reads a short rest first, so that the connection can be reused.
func finish(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, chunkSize) // after an error, the connection is closed
	body.Close()
}

// download copies an entry into dir, and reports whether that has worked.
func (r *remote) download(ctx context.Context, action []byte, dir directory) bool {
	body := r.do(ctx, http.MethodGet, action, nil, 0)
	if body == nil {
		return false
	}
	defer finish(body)
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(body, header); err != nil {
		return false
	}
	if o := owner(header[sha256.Size:]); o != (owner{}) && o != r.job {
		return false
	}
	_, err := dir.store(action, header[:sha256.Size], body, downloaded)
	return err == nil
}

// upload sends the entry of a put request, whose output is at path. The server logs a failure to store it.
func (r *remote) upload(ctx context.Context, put request, path string) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	var o owner
	if isTest, err := isTestOutcome(f, put.BodySize); isTest || err != nil {
		o = r.job
	}
	entry := io.MultiReader(bytes.NewReader(put.OutputID), bytes.NewReader(o[:]), f)
	if body := r.do(ctx, http.MethodPut, put.ActionID, entry, headerSize+put.BodySize); body != nil {
		finish(body)
	}
}
