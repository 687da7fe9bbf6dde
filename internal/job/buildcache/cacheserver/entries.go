package cacheserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// entries is one tool's part of the store.
type entries struct {
	store Store
	tool  string
}

// keyPattern matches the keys of all tools: digests in several encodings, which some tools put in directories.
var keyPattern = lazyregexp.New(`^\w[\w.-]*(/\w[\w.-]*)*$`)

const maxKeyLength = 256

func isKey(text string) bool { return len(text) <= maxKeyLength && keyPattern.MatchString(text) }

// keyHandler handles a request for one entry.
type keyHandler func(w http.ResponseWriter, r *http.Request, key string)

// ServeHTTP takes the key from the wildcard "key" of the route.
func (h keyHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := r.PathValue("key")
	if !isKey(key) {
		http.Error(w, "the path does not end in a cache key", http.StatusNotFound)
		return
	}
	h(w, r, key)
}

// routes returns the protocol that most tools use: GET, HEAD and PUT of /KEY.
func (e entries) routes() *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /{key...}", keyHandler(e.get))
	mux.Handle("PUT /{key...}", keyHandler(e.put))
	return mux
}

// get serves GET and HEAD.
func (e entries) get(w http.ResponseWriter, r *http.Request, key string) {
	if r.Method == http.MethodHead {
		e.head(w, r, key)
		return
	}
	body, size, found := e.store.Get(r.Context(), e.tool, key)
	if !found {
		miss(w)
		return
	}
	defer body.Close()
	send(w, body, size)
}

func (e entries) head(w http.ResponseWriter, r *http.Request, key string) {
	size, found := e.store.Has(r.Context(), e.tool, key)
	if !found {
		miss(w)
		return
	}
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
}

// read returns an entry of at most limit bytes.
func (e entries) read(ctx context.Context, key string, limit int64) (data []byte, found bool) {
	body, size, found := e.store.Get(ctx, e.tool, key)
	if !found {
		return nil, false
	}
	defer body.Close()
	if size > limit {
		return nil, false
	}
	data = make([]byte, size)
	_, err := io.ReadFull(body, data)
	return data, err == nil
}

func miss(w http.ResponseWriter) { w.WriteHeader(http.StatusNotFound) }

// readAhead is the part of an entry that send reads before it responds. An error in that part is a miss.
const readAhead = 1 << 20

// send responds with an entry. If body fails after the response has started, the connection is closed before
// Content-Length is reached, so that no client takes a part for the whole.
func send(w http.ResponseWriter, body io.Reader, size int64) {
	start := make([]byte, min(size, readAhead))
	if _, err := io.ReadFull(body, start); err != nil {
		miss(w)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	_, _ = io.CopyN(w, io.MultiReader(bytes.NewReader(start), body), size) // the client detects a short response
}

func (e entries) put(w http.ResponseWriter, r *http.Request, key string) { e.receive(w, key, r.Body) }

// receive stores an upload. It reports an error only if the upload is at fault: Gradle turns its cache off after any
// error, also for reading, and the other tools print a warning for each.
func (e entries) receive(w http.ResponseWriter, key string, body io.Reader) {
	u := &upload{body: body}
	if e.store.Put(e.tool, key, u) != nil {
		_, _ = io.Copy(io.Discard, u) // clients read the response only after they have sent everything
	}
	if u.err != nil && !errors.Is(u.err, io.EOF) {
		http.Error(w, u.err.Error(), http.StatusBadRequest)
	}
}

// upload keeps the first error of a body, which tells a bad upload from a failure of the store.
type upload struct {
	body io.Reader
	err  error
}

func (u *upload) Read(p []byte) (n int, err error) {
	if u.err == nil {
		n, u.err = u.body.Read(p)
	}
	return n, u.err
}
