package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// dataSource is what an answer is made of.
type dataSource int

const (
	// fromState is made of the replicated state and the request alone: as long as the state
	// has the same index it is the same answer, and need not be made to know that.
	fromState dataSource = iota
	// fromStateAndNode is made of gossip, files, the clock or the address of the request too: it has to be made.
	fromStateAndNode
	// fromAllNodes is made of what each node holds, by any that is asked, also without a leader.
	fromAllNodes
)

// withETag is placed(onReplica) for answers that the client may have already. Their ETag is
// INDEX-REQUEST-ANSWER: the index of the state that it was first made from, and digests of
// who asked for what, and of the answer. The tag of an answer that is the same at a later
// index stays as it was.
func (reg *registrar) withETag(source dataSource) huma.Middlewares {
	policy := onReplica
	if source == fromAllNodes {
		policy = onThisNode
	}
	return huma.Middlewares{func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		r, ok := reg.router.route(policy, w, r)
		if !ok {
			return
		}
		w.Header().Set("Cache-Control", "private, no-cache")
		w.Header().Set("Vary", "Authorization, Cookie")
		key := reg.cacheKey(r)
		known := clientETags(r, key.short())
		if tag, ok := known.byIndex(key.index); ok && source == fromState {
			notModified(w, tag)
			return
		}
		resp, ok := reg.cache.get(key)
		if !ok {
			resp = &bufferedResponse{header: w.Header(), status: http.StatusOK}
			next(humago.NewContext(ctx.Operation(), r, resp))
			resp.contentType, resp.digest = w.Header().Get("Content-Type"), shortDigest(resp.body.Bytes())
			if source == fromState {
				reg.cache.put(key, resp)
			}
		}
		if tag, ok := known.byDigest(resp.digest); ok && resp.status == http.StatusOK {
			notModified(w, tag)
			return
		}
		resp.send(w, fmt.Sprintf(`"%d-%s-%s"`, key.index, key.short(), resp.digest))
	}}
}

// cacheKey is what an answer depends on: the state, by its index, and a digest of all
// else: what is asked, whose repositories may be told of, this version's way to tell, and
// the history that the index counts in.
type cacheKey struct {
	index   uint64
	request [sha256.Size]byte
}

func (q cacheKey) short() string { return hex.EncodeToString(q.request[:8]) }

func (reg *registrar) cacheKey(r *http.Request) cacheKey {
	params := r.URL.Query()
	params.Del("index") // these say how new the state has to be, and not what is asked
	params.Del("consistent")
	params.Del("stale")
	c, state := callerOf(r.Context()), stateOf(r.Context())
	paged := slices.Concat([]string{r.URL.Path, params.Encode(), string(c.Role), reg.version, strconv.FormatUint(state.Epoch(), 10)}, c.Scope, []string{""}, c.Open)
	return cacheKey{state.Index(), sha256.Sum256([]byte(strings.Join(paged, "\x00")))}
}

func shortDigest(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:8])
}

func notModified(w http.ResponseWriter, tag string) {
	w.Header().Set("ETag", tag)
	w.WriteHeader(http.StatusNotModified)
}

// etags are those of If-None-Match that are about this request.
type etags []string

func clientETags(r *http.Request, requestDigest string) etags {
	var out etags
	for _, text := range strings.Split(r.Header.Get("If-None-Match"), ",") {
		text = strings.TrimPrefix(strings.TrimSpace(text), "W/") // a proxy that compresses makes it weak
		if strings.Contains(text, "-"+requestDigest+"-") {
			out = append(out, text)
		}
	}
	return out
}

// byIndex finds the tag of an answer that was made from the state of an index.
func (t etags) byIndex(index uint64) (string, bool) {
	return t.find(func(tag string) bool { return strings.HasPrefix(tag, `"`+strconv.FormatUint(index, 10)+"-") })
}

// byDigest finds the tag of an answer by its digest.
func (t etags) byDigest(digest string) (string, bool) {
	return t.find(func(tag string) bool { return strings.HasSuffix(tag, "-"+digest+`"`) })
}

func (t etags) find(match func(string) bool) (string, bool) {
	for _, tag := range t {
		if match(tag) {
			return tag, true
		}
	}
	return "", false
}

// bufferedResponse is an answer that is held back until it is whole.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer

	contentType string // its Content-Type
	digest      string // of the body
}

func (m *bufferedResponse) Header() http.Header         { return m.header }
func (m *bufferedResponse) WriteHeader(status int)      { m.status = status }
func (m *bufferedResponse) Write(p []byte) (int, error) { return m.body.Write(p) }

// send sends it, with its tag where it is one that can be had again.
func (m *bufferedResponse) send(w http.ResponseWriter, tag string) {
	h := w.Header()
	if m.status == http.StatusOK {
		h.Set("ETag", tag)
	} else {
		h.Set("Cache-Control", "no-store")
	}
	h.Set("Content-Type", m.contentType)
	h.Set("Content-Length", strconv.Itoa(m.body.Len()))
	w.WriteHeader(m.status)
	_, _ = w.Write(m.body.Bytes()) // the client has gone: there is nobody to tell
}

// responseCache are those that were made last: a thousand clients that ask the same are told the
// same, as long as nothing happens.
type responseCache struct {
	mu      sync.Mutex
	entries map[cacheKey]*bufferedResponse
}

// What is kept of answers at most: 4 MiB in all.
const (
	maxCachedResponses = 32
	maxCachedBody      = 128 << 10
)

func (a *responseCache) get(q cacheKey) (*bufferedResponse, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	m, ok := a.entries[q]
	return m, ok
}

func (a *responseCache) put(q cacheKey, m *bufferedResponse) {
	if m.status != http.StatusOK || m.body.Len() > maxCachedBody {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.entries == nil || len(a.entries) >= maxCachedResponses {
		a.entries = make(map[cacheKey]*bufferedResponse, maxCachedResponses)
	}
	a.entries[q] = m
}
