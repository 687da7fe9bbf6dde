// Package peertest connects a peer.Client to handlers in the same process, without a network.
package peertest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// Cluster implements peer.Cluster. This node is "a".
type Cluster struct {
	LeaderID fsm.NodeID // empty if there is no leader
	Nodes    []peer.Member
	Handlers map[fsm.NodeID]http.Handler // a node without one refuses connections

	serving sync.WaitGroup
}

// Client returns a client of the cluster, which is closed when the test ends.
func (c *Cluster) Client(t *testing.T) *peer.Client {
	client := peer.New(c)
	t.Cleanup(c.serving.Wait)
	t.Cleanup(client.Close)
	return client
}

// Leader returns a client whose node is the leader and serves handler.
func Leader(t *testing.T, handler http.Handler) *peer.Client {
	return (&Cluster{LeaderID: "a", Handlers: map[fsm.NodeID]http.Handler{"a": handler}}).Client(t)
}

func (c *Cluster) Self() fsm.NodeID           { return "a" }
func (c *Cluster) Leader() (fsm.NodeID, bool) { return c.LeaderID, c.LeaderID != "" }
func (c *Cluster) Members() []peer.Member     { return slices.Clone(c.Nodes) }
func (c *Cluster) Changed() <-chan struct{}   { return nil }

// Dial returns a connection that serves one request.
func (c *Cluster) Dial(ctx context.Context, node fsm.NodeID) (net.Conn, error) {
	handler := c.Handlers[node]
	if handler == nil {
		return nil, errors.New("connection refused")
	}
	client, server := net.Pipe()
	c.serving.Go(func() {
		defer server.Close()
		request, err := http.ReadRequest(bufio.NewReader(server))
		if err != nil {
			return
		}
		body, _ := io.ReadAll(request.Body) // a pipe has no buffer, so the client must finish first
		request.Body = io.NopCloser(bytes.NewReader(body))
		recorder := httptest.NewRecorder()
		handler.ServeHTTP(recorder, request.WithContext(context.WithoutCancel(ctx)))
		response := recorder.Result()
		defer response.Body.Close()
		response.Close = true
		_ = response.Write(server) // fails if the client has given up
	})
	return client, nil
}
