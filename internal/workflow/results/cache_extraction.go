package results

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"sync"
	"time"
)

// cacheClientAgent is the User-Agent of the downloads of @actions/cache, which always extracts what it has downloaded.
// Other clients, such as BuildKit, need the archive itself.
const cacheClientAgent = "actions/cache"

// extraction puts the files of a cache in place when the client asks for its archive. It waits until then, because with
// "lookup-only" the client stops at the URL.
type extraction struct {
	run func(context.Context) []byte // see Config.Extract

	once  sync.Once
	empty []byte
}

// serve responds with an empty archive if the files are in place. e may be nil.
func (e *extraction) serve(w http.ResponseWriter, r *http.Request) (served bool) {
	wantsAll := r.Method == http.MethodGet && r.Header.Get("Range") == "" && r.Header.Get("X-Ms-Range") == ""
	if e == nil || !wantsAll || !isCacheClient(r.UserAgent()) {
		return false
	}

	e.once.Do(func() { e.empty = e.run(r.Context()) })
	if e.empty == nil {
		return false
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(e.empty))
	return true
}

// isCacheClient allows for the ID of the run, which newer versions append.
func isCacheClient(agent string) bool {
	name, _, _ := strings.Cut(agent, " ")
	return name == cacheClientAgent
}
