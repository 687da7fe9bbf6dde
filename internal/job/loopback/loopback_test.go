package loopback

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func listen(t *testing.T) *Server {
	t.Helper()
	s, err := Listen()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestServerOutlivesItsContext(t *testing.T) {
	for _, connections := range []Connections{KeepAlive, CloseAfterResponse} {
		s := listen(t)
		ctx, cancel := context.WithCancel(t.Context())
		s.Serve(ctx, http.NotFoundHandler(), connections)
		cancel()
		resp, err := http.Get(s.URL())
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound || resp.Close != (connections == CloseAfterResponse) {
			t.Errorf("keep-alive %v: status %d, connection closed: %v", connections, resp.StatusCode, resp.Close)
		}
	}
}

func TestCloseCancelsHandlersAndWaits(t *testing.T) {
	s := listen(t)
	started := make(chan struct{})
	var ended atomic.Bool
	var client sync.WaitGroup
	s.Serve(t.Context(), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(started)
		<-r.Context().Done()
		client.Wait() // until Close has closed the connection
		ended.Store(true)
	}), KeepAlive)
	client.Go(func() { _, _ = http.Get(s.URL()) })
	<-started
	s.Close()
	if !ended.Load() {
		t.Error("Close returned before the handler")
	}
}

func TestCloseWithoutServeFreesThePort(t *testing.T) {
	s := listen(t)
	if !strings.HasPrefix(s.URL(), "http://127.0.0.1:") {
		t.Errorf("the URL is %s", s.URL())
	}
	s.Close()
	if err := s.listener.(*net.TCPListener).Close(); err == nil {
		t.Error("the port was still open")
	}
}
