package node

import (
	"log/slog"
	"net"
	"net/http"
	"testing"

	"github.com/codepr/narwhal/replica"
)

// ImagesPrefix is served only by a node with Docker.
const ImagesPrefix = imagesPrefix

// AssembleHandlers returns the handlers of the cluster port and the public port of a node that runs no loops.
func AssembleHandlers(t *testing.T, cfg Config) (nodes, public http.Handler) {
	n := &node{cfg: cfg, log: slog.New(slog.DiscardHandler), replica: replica.New(), guard: &portGuard{}}
	if err := n.open(t.Context(), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.close)
	if err := n.join(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.assemble(t.Context(), func() {}); err != nil {
		t.Fatal(err)
	}
	return n.api.NodeHandler(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+n.auth.Token())
		n.api.Handler().ServeHTTP(w, r)
	})
}
