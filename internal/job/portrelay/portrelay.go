// Package portrelay copies the TCP connections and UDP datagrams of a local port to another address.
//
// Invariant: no socket or goroutine of a Group remains after its Close returns.
//
// Start reading at Group.Listen.
package portrelay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	dialTimeout = 10 * time.Second
	retryDelay  = 50 * time.Millisecond // after an error such as too many open files
)

// Dial connects to the target of a port. network is "tcp" or "udp".
type Dial func(ctx context.Context, network string) (net.Conn, error)

// To returns the Dial for a fixed address.
func To(address string) Dial {
	return func(ctx context.Context, network string) (net.Conn, error) {
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	}
}

// Group holds the sockets and goroutines of some ports.
type Group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewGroup returns an empty group. It outlives ctx, because cleanup steps use the ports after their job is canceled.
func NewGroup(ctx context.Context) *Group {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return &Group{ctx: ctx, cancel: cancel}
}

// Close closes all ports and connections of the group.
func (g *Group) Close() {
	g.cancel()
	g.running.Wait()
}

// Listener is an open port. Closing it leaves its TCP connections open.
type Listener struct {
	io.Closer
	Port int
}

// Listen opens a port of network, which is "tcp" or "udp", in the calling thread's network namespace. A nil ip means all
// addresses, and port 0 means a free one.
func (g *Group) Listen(network string, ip net.IP, port int, dial Dial) (Listener, error) {
	if network == "udp" {
		return g.listenUDP(ip, port, dial)
	}

	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port})
	if err != nil {
		return Listener{}, err
	}
	g.Serve(l, dial)
	return Listener{l, l.Addr().(*net.TCPAddr).Port}, nil
}

// Serve relays the connections of a stream listener in the background, until the listener or the group is closed.
func (g *Group) Serve(l net.Listener, dial Dial) {
	g.running.Go(func() {
		defer closeWith(g.ctx, l)()
		for {
			client, err := l.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				backoff.Sleep(g.ctx, retryDelay)
			default:
				g.running.Go(func() { relay(g.ctx, client, dial) })
			}
		}
	})
}

// relay copies both directions of a connection. If the target is down, it closes the connection, as Docker's proxy does.
func relay(ctx context.Context, client net.Conn, dial Dial) {
	defer closeWith(ctx, client)()
	target, err := dial(ctx, "tcp")
	if err != nil {
		return
	}
	defer closeWith(ctx, target)()

	var upload sync.WaitGroup
	upload.Go(func() { pipe(target, client) })
	pipe(client, target)
	upload.Wait()
}

// pipe copies one direction, and passes on its end.
func pipe(to, from net.Conn) {
	_, err := io.Copy(to, from)
	half, canHalfClose := to.(interface{ CloseWrite() error })
	if err != nil || !canHalfClose {
		_ = to.Close() // this also ends the other direction
		return
	}
	_ = half.CloseWrite()
}

// closeWith closes c when ctx ends or closeNow is called.
func closeWith(ctx context.Context, c io.Closer) (closeNow func()) {
	cancel := context.AfterFunc(ctx, func() { _ = c.Close() })
	return func() {
		cancel()
		_ = c.Close()
	}
}
