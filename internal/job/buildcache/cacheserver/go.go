package cacheserver

import (
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/internal/job/buildcache"
)

// newGo serves narwhal's own program for GOCACHEPROG, which reads URLVariable and TokenVariable.
func newGo(e endpoint) (tool, error) {
	mux := http.NewServeMux()
	mux.Handle("GET /{key...}", keyHandler(e.getFile))
	mux.Handle("PUT /{key...}", keyHandler(e.put))
	return tool{handler: mux}, nil
}

// getFile is like get, but responds with the path of a large entry if the client accepts that.
func (e entries) getFile(w http.ResponseWriter, r *http.Request, key string) {
	accepted := r.Header.Get(buildcache.AcceptFile)
	if accepted == "" || r.Method == http.MethodHead {
		e.get(w, r, key)
		return
	}

	body, size, path, found := e.store.GetFile(r.Context(), e.tool, key, accepted == buildcache.AnyFile)
	if !found {
		miss(w)
		return
	}
	defer body.Close()

	if path != "" {
		w.Header().Set(buildcache.File, url.QueryEscape(path))
	}
	send(w, body, size)
}
