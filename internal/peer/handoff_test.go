package peer

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// inventoryClient returns a client of a node that is served by handler, and a context that ends a hung test.
func inventoryClient(t *testing.T, handler http.HandlerFunc) (context.Context, *Client, fsm.NodeID) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // so that r.Context ends when the client disconnects
		handler(w, r)
	}))
	t.Cleanup(server.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	t.Cleanup(cancel)
	c := &Client{transport: &http.Transport{}, stallTimeout: time.Minute}
	return ctx, c, fsm.NodeID(strings.TrimPrefix(server.URL, "http://"))
}

// After a network fault, a pooled connection can be open on this side only.
func TestInventoryAvoidsPooledConnections(t *testing.T) {
	var used sync.Map
	ctx, c, node := inventoryClient(t, func(w http.ResponseWriter, r *http.Request) {
		if _, reused := used.LoadOrStore(r.RemoteAddr, true); reused {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, `{"room":1}`)
	})
	for range 2 {
		if inventory, err := c.Inventory(ctx, node, "logs"); err != nil || inventory.Room != 1 {
			t.Fatalf("Inventory returned %+v, %v", inventory, err)
		}
	}
}

func TestStalledInventoryFails(t *testing.T) {
	for _, sent := range []string{"", "{"} {
		ctx, c, node := inventoryClient(t, func(w http.ResponseWriter, r *http.Request) {
			if sent != "" {
				_, _ = io.WriteString(w, sent)
				w.(http.Flusher).Flush()
			}
			<-r.Context().Done()
		})
		c.stallTimeout = 50 * time.Millisecond
		if _, err := c.Inventory(ctx, node, "logs"); !errors.Is(err, errStalled) {
			t.Errorf("after %q: Inventory returned %v, want errStalled", sent, err)
		}
	}
}
