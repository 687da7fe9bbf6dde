package api_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// giver has only the blob with its own value as digest.
type giver string

func (g giver) Give(_ context.Context, _ fsm.BlobKind, digest string, _ fsm.NodeID) error {
	if digest != string(g) {
		return api.ErrNoBlob
	}
	return nil
}

// A program that was written against release b1312b20 sets no PeerRoutes.
func TestEmbeddedServerKeepsItsPeerRoutes(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte("data")))
	handlers := map[fsm.NodeID]http.Handler{}
	for id, n := range w.Nodes {
		deps := n.Deps()
		deps.Giver, deps.Handoff = giver(digest), http.RedirectHandler("/", http.StatusFound)
		server, err := api.New(api.Config{URL: "http://a", Check: func(fsm.Commit) error { return nil }}, deps, discard())
		if err != nil {
			t.Fatal(err)
		}
		handlers[id] = server.NodeHandler()
	}
	const find = `{"find":{"repo":"r","scopes":["s"],"key":"k"}}`
	save := `{"save":{"entry":{"repo":"r","scope":"s","key":"k","blob":{"digest":"` + digest + `","size":4,"holders":["a"]}}}}`
	for _, step := range []struct {
		node               fsm.NodeID
		method, path, body string
		status             int
		contains           string
	}{
		{"b", "GET", api.BlobPath(digest), "", 404, api.CodeNotFound},
		{"b", "PUT", api.BlobPath(digest), "other data", 422, api.CodeInvalid},
		{"b", "PUT", api.BlobPath(digest), "data", 204, ""},
		{"b", "GET", api.BlobPath(digest), "", 200, "data"},
		{"a", "PUT", api.SealedPath(digest), "data", 204, ""},
		{"a", "GET", api.SealedPath(digest), "", 200, "data"},
		{"a", "PUT", api.BundlePath(digest), "data", 204, ""},
		{"a", "GET", api.BundlePath(digest), "", 200, "data"},
		{"a", "POST", api.ReplicatePath, `{"digest":"` + digest + `"}`, 204, ""},
		{"a", "POST", api.ReplicatePath, `{"digest":"other"}`, 404, api.CodeNotFound},
		{"a", "POST", api.CachePath, find, 204, ""},
		{"b", "POST", api.CachePath, save, 503, api.CodeNotLeader},
		{"a", "POST", api.CachePath, save, 204, ""},
		{"a", "POST", api.CachePath, find, 200, digest},
		{"b", "POST", api.CachePath, find, 503, api.CodeNotLeader},
		{"a", "GET", api.HoldersPath(string(fsm.BlobCache), digest), "", 200, `["a"]`},
		{"a", "GET", api.HoldersPath(string(fsm.BlobLog), digest), "", 404, api.CodeNotFound},
		{"a", "POST", api.ResultsPath, `{"repo":"r"}`, 204, ""},
		{"a", "POST", api.SealsPath, `[{}]`, 200, string(api.SealRejected)},
		{"b", "POST", api.SealsPath, `[{}]`, 503, api.CodeNotLeader},
		{"b", "POST", api.AuditPath, `{}`, 503, api.CodeNotLeader},
		{"a", "POST", api.HandoffPath + "any", "", http.StatusFound, ""},
	} {
		response := httptest.NewRecorder()
		handlers[step.node].ServeHTTP(response, httptest.NewRequest(step.method, step.path, strings.NewReader(step.body)))
		if body := response.Body.String(); response.Code != step.status || !strings.Contains(body, step.contains) {
			t.Errorf("%s %s on %s: got %d %s, want %d with %q",
				step.method, step.path, step.node, response.Code, body, step.status, step.contains)
		}
	}
}
