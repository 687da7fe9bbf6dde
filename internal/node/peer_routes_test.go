package node_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// releasedPeerRoutes lists the routes below /node/v1 that nodes of a release call, or will call.
// Never change or remove one.
const releasedPeerRoutes = `POST /acme
POST /audit
GET /blobs/{digest}
PUT /blobs/{digest}
GET /bundles/{digest}
PUT /bundles/{digest}
GET /bundles/{digest}/summary
POST /caches
POST /caches/list
POST /clock
POST /commits
POST /copies
POST /doctor
POST /first-delivery
POST /git/
POST /git/access
POST /give
GET /grants/{digest}
POST /handoff/inventory
POST /handoff/moved
POST /handoff/verify
POST /heads
POST /preview
POST /held
GET /holders/{kind}/{digest}
GET /hooks
GET /hooks/{id}
POST /hooks/{id}/replay
GET /index
POST /inputs
POST /log-replicas
GET /logs/{job}/{attempt}
POST /manifest
POST /pipeline-file
GET /policy
POST /read-commit
POST /repo-identity
POST /results
GET /sealed/{digest}
PUT /sealed/{digest}
POST /seals
GET /segments/{digest}
PUT /segments/{digest}
POST /shells/{job}/{attempt}
POST /unneeded
POST /usage
POST /visits
GET /webhook-target
POST /workers/callback
POST /workers/ended-logs
POST /workers/permit`

// A rolling upgrade needs every route on the cluster port. The routes have no authentication of their own, so not even
// an admin may reach one on the public port.
func TestPeerRoutes(t *testing.T) {
	nodes, public := node.AssembleHandlers(t, testnode.DefaultConfig("n1", t.TempDir()))
	canceled, cancel := context.WithCancel(t.Context()) // so that no handler waits for a leader
	cancel()
	for route := range strings.SplitSeq(releasedPeerRoutes, "\n") {
		method, path, _ := strings.Cut(route, " ")
		path = "/node/v1" + path
		r := httptest.NewRequestWithContext(canceled, method, path, nil)
		nodes.ServeHTTP(httptest.NewRecorder(), r)
		if r.Pattern != method+" "+path {
			t.Errorf("%s %s matches the pattern %q on the cluster port", method, path, r.Pattern)
		}
		w := httptest.NewRecorder()
		public.ServeHTTP(w, httptest.NewRequestWithContext(canceled, method, path, nil))
		if w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "no route") {
			t.Errorf("%s %s on the public port: %d %s", method, path, w.Code, w.Body)
		}
	}
	if node.ImagesPrefix != "/node/v1/images/" {
		t.Errorf("images are served at %s", node.ImagesPrefix)
	}
}
