package gateway

// This file limits the work for new connections. After an election, all workers connect at once. Go runs goroutines in
// the order in which they became ready, so Raft's heartbeats would wait behind hundreds of TLS handshakes, and the
// cluster would elect again.

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// maxOpenings limits the joins and new streams that a node is forwarding. Each can take a handshake on the leader.
const maxOpenings = 8

// reconnectSpread returns the tunnel.Down.Spread for a number of workers. The longest leaves most of a lease.
func reconnectSpread(workers int64) time.Duration {
	return min(time.Duration(workers)*4*time.Millisecond, 4*time.Second)
}

// countWorkers updates g.workers from the state.
func (g *Gateway) countWorkers() {
	var count int64
	for n := range g.State().Nodes() {
		if n.Worker != nil {
			count++
		}
	}
	g.workers.Store(count)
}

// slots is a semaphore that admits its waiters in order.
type slots chan struct{}

func newHandshakeSlots() slots { return make(slots, max(1, runtime.GOMAXPROCS(0)/2)) }

// acquire waits for a slot. release may be called more than once.
func (s slots) acquire(ctx context.Context) (release func(), err error) {
	select {
	case s <- struct{}{}:
		return sync.OnceFunc(func() { <-s }), nil
	case <-ctx.Done():
		return func() {}, ctx.Err()
	}
}

// handshake completes the TLS handshake of a tunnel. If it fails, it closes raw.
func handshake(ctx context.Context, raw net.Conn, config *tls.Config, computing slots) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	limited := &handshakeConn{Conn: raw, ctx: ctx, slots: computing, release: func() {}}
	conn := tls.Server(limited, config)
	err := conn.HandshakeContext(ctx)
	limited.release()
	limited.slots = nil
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return conn, nil
}

// handshakeConn holds a slot while a handshake processes the data that it has read. It holds none while it waits for the
// network, so a slow client delays no other.
type handshakeConn struct {
	net.Conn
	ctx     context.Context
	slots   slots // nil after the handshake
	release func()
}

// Read implements net.Conn.
func (c *handshakeConn) Read(p []byte) (int, error) {
	if c.slots == nil {
		return c.Conn.Read(p)
	}
	c.release()
	n, err := c.Conn.Read(p)
	if err == nil {
		c.release, err = c.slots.acquire(c.ctx)
	}
	return n, err
}

// Write implements net.Conn.
func (c *handshakeConn) Write(p []byte) (int, error) {
	c.release()
	return c.Conn.Write(p)
}

// awaitForwarding waits until a request may be forwarded. The caller must call release when the response begins. It
// first reads the body of a request that needs a slot, so that only the leader decides how long the slot is held.
func awaitForwarding(w http.ResponseWriter, r *http.Request, openings slots) (release func(), err error) {
	if r.URL.Path != tunnel.StreamPath && r.URL.Path != tunnel.JoinCall.Path {
		return func() {}, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, tunnel.JoinCall.Limit))
	if err != nil {
		return nil, err
	}
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	return openings.acquire(r.Context())
}
