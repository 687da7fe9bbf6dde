package tunnel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// Protocol is the value of the Upgrade header, for a tunnel and for the streams inside one.
const Protocol = "narwhal-worker"

// SetUpgrade makes req ask for an upgrade to Protocol.
func SetUpgrade(req *http.Request) {
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", Protocol)
}

// Upgrade sends a request for path to a node through a tunnel, and returns the upgraded connection. If it fails, it
// closes conn. A response with another status is a *peer.StatusError.
func Upgrade(ctx context.Context, conn net.Conn, node fsm.NodeID, path string) (_ net.Conn, err error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		if !stop() {
			err = ctx.Err()
		}
		if err != nil {
			_ = conn.Close()
		}
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(node)+path, nil)
	if err != nil {
		return nil, err
	}
	SetUpgrade(req)
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	buffered := bufio.NewReader(conn)
	resp, err := http.ReadResponse(buffered, req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, peer.ReadError(resp)
	}
	return bufferedConn{conn, buffered}, nil
}

// Accept upgrades the connection of a request. If it fails, it has responded.
func Accept(w http.ResponseWriter, r *http.Request) (net.Conn, error) {
	if !strings.EqualFold(r.Header.Get("Upgrade"), Protocol) || r.ProtoMajor != 1 {
		err := peer.Errorf(http.StatusUpgradeRequired, "this route is for `narwhal worker`, and requires an upgrade to %s; "+
			"a proxy must use HTTP/1.1, and pass the headers Upgrade and Connection", Protocol)
		peer.WriteError(w, err)
		return nil, err
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		peer.WriteError(w, err)
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{}) // clear the deadline of the HTTP request
	const response = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + Protocol + "\r\n\r\n"
	if _, err := io.WriteString(conn, response); err != nil {
		return nil, errors.Join(fmt.Errorf("upgrade connection: %w", err), conn.Close())
	}
	if buffered.Reader.Buffered() > 0 {
		return bufferedConn{conn, buffered.Reader}, nil
	}
	return conn, nil
}

// bufferedConn is a connection from which a reader has already read ahead.
type bufferedConn struct {
	net.Conn
	ahead *bufio.Reader
}

// Read implements net.Conn.
func (c bufferedConn) Read(p []byte) (int, error) {
	if c.ahead.Buffered() > 0 {
		return c.ahead.Read(p)
	}
	return c.Conn.Read(p)
}

// Listener passes upgraded connections to an HTTP server.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewListener returns a Listener without connections.
func NewListener() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Add gives conn to the server, or closes it if the listener is closed or ctx is done first.
func (l *Listener) Add(ctx context.Context, conn net.Conn) {
	select {
	case l.conns <- conn:
		return
	case <-l.closed:
	case <-ctx.Done():
	}
	_ = conn.Close()
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return &net.UnixAddr{Net: "tunnel", Name: "tunnel"} }

type connKey struct{}

// Serve serves the listener's connections until ctx is done. It then closes them, and waits for the handlers.
func (l *Listener) Serve(ctx context.Context, server *http.Server) {
	var requests sync.RWMutex // each request holds a read lock
	handler := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.RLock()
		defer requests.RUnlock()
		if conn, ok := r.Context().Value(connKey{}).(net.Conn); ok { // the server does not close an upgraded one
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		}
		if ctx.Err() == nil {
			handler.ServeHTTP(w, r)
		} else {
			peer.WriteError(w, peer.ErrUnavailable)
		}
	})
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, conn)
	}
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	_ = server.Serve(l) // only Close ends it
	requests.Lock()
	defer requests.Unlock()
}
