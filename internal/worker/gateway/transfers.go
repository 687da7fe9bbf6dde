package gateway

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// Limits on the concurrent requests of one worker on one node. An upload takes disk space before it counts against a
// store's budget, and a fetch takes a process.
const (
	maxUploads = 4
	maxFetches = 16
)

// limitEach returns a handler that serves at most limit requests of each worker at a time. Workers retry the others.
func limitEach(limit int, handler http.HandlerFunc) http.HandlerFunc {
	var mu sync.Mutex
	active := make(map[fsm.NodeID]int)
	add := func(id fsm.NodeID, n int) int {
		mu.Lock()
		defer mu.Unlock()
		active[id] += n
		count := active[id]
		if count == 0 {
			delete(active, id)
		}
		return count
	}
	return func(w http.ResponseWriter, r *http.Request) {
		id := callerOf(r.Context()).ID()
		defer add(id, -1)
		if add(id, 1) > limit {
			peer.WriteError(w, fmt.Errorf("%w: the worker has more than %d such requests", peer.ErrUnavailable, limit))
			return
		}
		handler(w, r)
	}
}

const stallTimeout = time.Minute

// stallLimited is the body of a request. Reading it fails if the worker stops sending.
type stallLimited struct {
	body io.Reader
	conn *http.ResponseController
}

// Read implements io.Reader.
func (s stallLimited) Read(p []byte) (int, error) {
	_ = s.conn.SetReadDeadline(time.Now().Add(stallTimeout)) // all of a node's servers support deadlines
	n, err := s.body.Read(p)
	if err == io.EOF { //nolint:errorlint // readers return it unwrapped
		_ = s.conn.SetReadDeadline(time.Time{}) // it would cancel the request while the file is replicated
	}
	return n, err
}
