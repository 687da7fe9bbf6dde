package api_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Peer routes have no authentication of their own, so not even an admin may reach them on the public port.
func TestPeerRoutesAreOnlyOnTheClusterPort(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	deps := n.Deps()
	deps.PeerRoutes = http.NewServeMux()
	const added = "/node/v1/added"
	for _, path := range []string{added, api.IndexPath} {
		deps.PeerRoutes.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })
	}
	server, err := api.New(api.Config{URL: "http://a", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{added, api.IndexPath} {
		for want, handler := range map[int]http.Handler{
			http.StatusTeapot: server.NodeHandler(), http.StatusNotFound: server.Handler(),
		} {
			request, response := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
			request.Header.Set("Authorization", "Bearer "+n.Auth.Token())
			handler.ServeHTTP(response, request)
			if response.Code != want {
				t.Errorf("GET %s: status %d, want %d", path, response.Code, want)
			}
		}
	}
}
