package gateway

// A node cannot connect to a worker. To follow a log or to open a shell, it has the leader ask the worker to connect.

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

const callbackTimeout = 5 * time.Second

var callbackCall = peer.Call[callbackRequest, peer.None]{Path: "/node/v1/workers/callback", Timeout: callbackTimeout}

type callbackRequest struct {
	Worker   fsm.NodeID      `json:"worker"`
	Callback tunnel.Callback `json:"callback"`
}

func callbackKey(worker fsm.NodeID, nonce string) string { return string(worker) + "/" + nonce }

// Dial returns a connection to a worker's api.WorkerHandler.
func (g *Gateway) Dial(ctx context.Context, worker fsm.NodeID) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, callbackTimeout)
	defer cancel()
	request := callbackRequest{worker, tunnel.Callback{Node: g.Peers.Self(), Nonce: rand.Text()}}
	key, arrived := callbackKey(worker, request.Callback.Nonce), make(chan net.Conn, 1)
	g.mu.Lock()
	g.callbacks[key] = arrived
	g.mu.Unlock()
	_, err := callbackCall.OnLeader(ctx, g.Peers, request)
	if err == nil {
		select {
		case conn := <-arrived:
			return conn, nil
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.callbacks, key)
	if len(arrived) > 0 {
		return <-arrived, nil
	}
	return nil, fmt.Errorf("connect to worker %s: %w", worker, err)
}

func (g *Gateway) requestCallback(_ context.Context, request callbackRequest) (peer.None, error) {
	g.mu.Lock()
	s := g.streams[request.Worker]
	g.mu.Unlock()
	switch {
	case !g.Leading():
		return peer.None{}, errNotLeader
	case s == nil:
		return peer.None{}, fmt.Errorf("%w: the worker is not connected", peer.ErrNotFound)
	}
	return peer.None{}, s.wire.Send(&tunnel.Down{Callback: &request.Callback})
}

func (g *Gateway) serveCallback(w http.ResponseWriter, r *http.Request) {
	conn, err := tunnel.Accept(w, r)
	if err != nil {
		return
	}
	key := callbackKey(callerOf(r.Context()).ID(), r.PathValue("nonce"))
	g.mu.Lock()
	arrived, wanted := g.callbacks[key]
	if wanted {
		arrived <- conn
		delete(g.callbacks, key)
	}
	g.mu.Unlock()
	if !wanted {
		_ = conn.Close()
	}
}
