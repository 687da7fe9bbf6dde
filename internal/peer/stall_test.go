package main

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestNodeThatTakesNothing: a node whose disk hangs keeps no other from anything, whichever way
// a blob goes.
func TestNodeThatTakesNothing(t *testing.T) {
	over := make(chan struct{})
	hangs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Length", "2")
			_, _ = io.WriteString(w, "a")
			w.(http.Flusher).Flush()
		}
		<-over
	}))
	defer hangs.Close()
	defer close(over)
	id := fsm.NodeID(strings.TrimPrefix(hangs.URL, "http://"))
	n := nodes{transport: &http.Transport{}, stalls: 50 * time.Millisecond}
	defer n.transport.CloseIdleConnections()

	const size = 64 << 20 // more than sockets hold
	b := blobs{nodes: n, at: func(string) string { return "/blob" }}
	if err := b.send(t.Context(), id, "digest", bytes.NewReader(make([]byte, size)), size); !errors.Is(err, errStalled) {
		t.Errorf("a blob is sent with %v", err)
	}
	body, err := n.read(t.Context(), id, "/blob", "blob")
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if data, err := io.ReadAll(body); string(data) != "a" || !errors.Is(err, errStalled) {
		t.Errorf("a blob is read as %q with %v", data, err)
	}
}
