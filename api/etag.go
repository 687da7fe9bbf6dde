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

// dataSource says which data a response depends on.
type dataSource int

const (
	// fromState responses depend only on the replicated state and the request. The same index gives the same
	// response, so an ETag can be validated without running the handler.
	fromState dataSource = iota
	// fromStateAndNode responses also depend on gossip, files, the clock or the request's origin, so the handler
	// must run.
	fromStateAndNode
	// fromAllNodes responses combine data from every node. Any node serves them, even without a leader.
	fromAllNodes
)

// withETag is like routed, and adds support for If-None-Match. The ETag has the form INDEX-REQUEST-RESPONSE: the
// state index at which the response was first generated, a digest of the request and the caller's scope, and a
// digest of the body. If the body is unchanged at a later index, the client keeps its ETag.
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
			if p := HistoryProblem(r.Context()); p != nil {
				w.Header().Set("Cache-Control", "no-store")
				p.write(w)
				return
			}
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

// cacheKey identifies a response. It holds the state index and a digest of everything else that the response depends
// on: the path and query, the caller's role and scope, the version of the binary, and the epoch to which the index
// belongs.
type cacheKey struct {
	index   uint64
	request [sha256.Size]byte
}

func (k cacheKey) short() string { return hex.EncodeToString(k.request[:8]) }

func (reg *registrar) cacheKey(r *http.Request) cacheKey {
	params := r.URL.Query()
	params.Del("index") // these options affect freshness, not content
	params.Del("consistent")
	params.Del("stale")
	c, state := callerOf(r.Context()), stateOf(r.Context())
	parts := slices.Concat([]string{r.URL.Path, params.Encode(), string(c.Role), reg.version,
		strconv.FormatUint(state.Epoch(), 10)}, c.Scope, []string{"", c.PublicVersion}, reg.publicRead)
	return cacheKey{state.Index(), sha256.Sum256([]byte(strings.Join(parts, "\x00")))}
}

func shortDigest(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:8])
}

func notModified(w http.ResponseWriter, tag string) {
	w.Header().Set("ETag", tag)
	w.WriteHeader(http.StatusNotModified)
}

// etags holds the If-None-Match values that belong to this request.
type etags []string

func clientETags(r *http.Request, requestDigest string) etags {
	var out etags
	for text := range strings.SplitSeq(r.Header.Get("If-None-Match"), ",") {
		text = strings.TrimPrefix(strings.TrimSpace(text), "W/") // compressing proxies weaken ETags
		if strings.Contains(text, "-"+requestDigest+"-") {
			out = append(out, text)
		}
	}
	return out
}

// byIndex finds the ETag of a response that was generated at the given index.
func (t etags) byIndex(index uint64) (string, bool) {
	return t.find(func(tag string) bool { return strings.HasPrefix(tag, `"`+strconv.FormatUint(index, 10)+"-") })
}

// byDigest finds the ETag of a response with the given body digest.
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

// bufferedResponse is an http.ResponseWriter that holds a response until it is complete.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer

	contentType string
	digest      string // of the body
}

func (b *bufferedResponse) Header() http.Header         { return b.header }
func (b *bufferedResponse) WriteHeader(status int)      { b.status = status }
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }

// send writes the response to w. Only successful responses get the ETag.
func (b *bufferedResponse) send(w http.ResponseWriter, tag string) {
	h := w.Header()
	if b.status == http.StatusOK {
		h.Set("ETag", tag)
	} else {
		h.Set("Cache-Control", "no-store")
	}
	h.Set("Content-Type", b.contentType)
	h.Set("Content-Length", strconv.Itoa(b.body.Len()))
	w.WriteHeader(b.status)
	_, _ = w.Write(b.body.Bytes()) // an error means that the client has disconnected
}

// responseCache holds recent responses, so that many clients that send the same request share one response until the
// state changes.
type responseCache struct {
	mu      sync.Mutex
	entries map[cacheKey]*bufferedResponse
}

// Limits of responseCache, which holds at most 4 MiB.
const (
	maxCachedResponses = 32
	maxCachedBody      = 128 << 10
)

func (c *responseCache) get(key cacheKey) (*bufferedResponse, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	resp, ok := c.entries[key]
	return resp, ok
}

func (c *responseCache) put(key cacheKey, resp *bufferedResponse) {
	if resp.status != http.StatusOK || resp.body.Len() > maxCachedBody {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCachedResponses {
		c.entries = make(map[cacheKey]*bufferedResponse, maxCachedResponses)
	}
	c.entries[key] = resp
}
