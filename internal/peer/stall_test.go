package peer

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

// A node with a hung disk must block neither uploads nor downloads.
func TestStalledTransfersFail(t *testing.T) {
	done := make(chan struct{})
	hung := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Length", "2")
			_, _ = io.WriteString(w, "a")
			w.(http.Flusher).Flush()
		}
		<-done
	}))
	defer hung.Close()
	defer close(done)
	node := fsm.NodeID(strings.TrimPrefix(hung.URL, "http://"))
	c := &Client{transport: &http.Transport{}, stallTimeout: 50 * time.Millisecond}
	defer c.transport.CloseIdleConnections()

	const size = 64 << 20 // larger than the socket buffers
	err := c.Put(t.Context(), node, "/file", bytes.NewReader(make([]byte, size)), size)
	if !errors.Is(err, errStalled) {
		t.Errorf("Put returned %v, want errStalled", err)
	}
	body, err := c.Get(t.Context(), node, "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if data, err := io.ReadAll(body); string(data) != "a" || !errors.Is(err, errStalled) {
		t.Errorf(`reading the blob returned %q, %v; want "a", errStalled`, data, err)
	}
}
