package peer

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestUnpooledReusesNoConnection(t *testing.T) {
	var used sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, reused := used.LoadOrStore(r.RemoteAddr, true); reused {
			t.Error("a connection was used twice")
		}
		_, _ = io.WriteString(w, "1")
	}))
	defer server.Close()
	c := &Client{transport: &http.Transport{}}
	defer c.transport.CloseIdleConnections()
	node := fsm.NodeID(strings.TrimPrefix(server.URL, "http://"))
	for _, via := range []Transport{c, c.Unpooled(), c.Unpooled()} {
		if n, err := (Call[None, int]{Path: "/"}).On(t.Context(), via, node, None{}); n != 1 || err != nil {
			t.Fatalf("the call returned %d, %v", n, err)
		}
	}
}
