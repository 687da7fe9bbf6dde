package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// This package's protocols on the cluster port. Callers register others with Cluster.Listener.
const (
	alpnRaft   = "narwhal-raft"
	alpnGossip = "narwhal-gossip" // memberlist's streams
	alpnJoin   = "narwhal-join"   // needs no client certificate
	alpnPeer   = "narwhal-peer"   // queries for a node's Raft status
	alpnKeys   = "narwhal-keys"   // steps of a key rotation
	alpnChain  = "narwhal-chain"  // only a handshake that shows the certificate chain; needs no client certificate

	alpnBootstrap = "narwhal-bootstrap" // a bootstrapStatus; needs no client certificate
)

// anonymousProtocols are the protocols that need no client certificate.
var anonymousProtocols = []string{alpnJoin, alpnChain, alpnBootstrap}

const (
	handshakeTimeout = 5 * time.Second
	maxHandshakes    = 256 // concurrent; further connections wait in the kernel's backlog
)

// PeerAddr is a connection's remote address together with the authenticated node ID. A gRPC server gets it from
// peer.FromContext, and an HTTP server from ConnContext.
type PeerAddr struct {
	net.Addr
	NodeID string // empty for a joining node
}

// Conn is a mutual TLS connection to another member.
type Conn struct {
	*tls.Conn
	mux     *mux
	peer    string
	ownCert string // the certificate that this end presented
}

// PeerID returns the node ID in the peer's certificate.
func (c *Conn) PeerID() string { return c.peer }

// RemoteAddr returns a PeerAddr.
func (c *Conn) RemoteAddr() net.Addr { return PeerAddr{Addr: c.Conn.RemoteAddr(), NodeID: c.peer} }

// Close closes the connection.
func (c *Conn) Close() error {
	c.mux.untrack(c)
	return c.Conn.Close()
}

// PeerID returns the ID of the remote node, or "" if conn was not created by this package.
func PeerID(conn net.Conn) string {
	if c, ok := conn.(interface{ PeerID() string }); ok {
		return c.PeerID()
	}
	return ""
}

// mux multiplexes protocols on one TCP port by ALPN. Closing it closes all its connections.
type mux struct {
	log     *slog.Logger
	network Network
	ln      net.Listener
	// bootstrapOnly is set if the credentials are of a cluster that may never exist. Other clients must not see them.
	bootstrapOnly bool

	mu        sync.Mutex
	creds     *credentials
	listeners map[string]*protoListener
	conns     map[*Conn]struct{}
	closed    bool
}

func newMux(network Network, ln net.Listener, log *slog.Logger) *mux {
	return &mux{log: log, network: network, ln: ln, listeners: map[string]*protoListener{}, conns: map[*Conn]struct{}{}}
}

func (m *mux) setCredentials(creds *credentials) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.creds = creds
}

// listen registers a protocol. If onAccept is not nil, it runs on each new connection before Accept returns it. If
// onAccept fails, the connection is closed.
func (m *mux) listen(alpn string, onAccept func(*Conn) error) *protoListener {
	l := &protoListener{mux: m, alpn: alpn, onAccept: onAccept, queue: make(chan net.Conn), done: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listeners[alpn] = l
	if m.closed {
		l.once.Do(func() { close(l.done) })
	}
	return l
}

// run accepts connections until ctx is done, and returns after closing all of them.
func (m *mux) run(ctx context.Context) error {
	var wg sync.WaitGroup
	stop := context.AfterFunc(ctx, m.close)
	defer stop()
	slots := make(chan struct{}, maxHandshakes)
	var err error
	retry := backoff.Exponential{First: 5 * time.Millisecond, Max: time.Second}
	for {
		var raw net.Conn
		raw, err = m.ln.Accept()
		if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil { // temporary, such as running out of file descriptors
			m.log.Warn("cannot accept a connection", "error", err)
			retry.Wait(ctx)
			continue
		}
		retry.Reset()
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			m.handshake(ctx, raw)
		})
	}
	m.close()
	wg.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("accept connection: %w", err)
}

func (m *mux) close() {
	m.mu.Lock()
	m.closed = true
	listeners, conns := m.listeners, m.conns
	m.listeners, m.conns = map[string]*protoListener{}, map[*Conn]struct{}{}
	m.mu.Unlock()
	_ = m.ln.Close()
	for _, l := range listeners {
		_ = l.Close()
	}
	for c := range conns {
		_ = c.NetConn().Close() // skip the TLS close alert, which can block on a dead peer
	}
}

// handshake performs the TLS handshake and passes the connection to its protocol's listener.
func (m *mux) handshake(ctx context.Context, raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	var creds *credentials
	conn := tls.Server(raw, &tls.Config{MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (config *tls.Config, err error) {
			config, creds, err = m.configFor(hello)
			return config, err
		}})
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		m.reject(raw, err)
		return
	}
	state := conn.ConnectionState()
	m.mu.Lock()
	l := m.listeners[state.NegotiatedProtocol]
	m.mu.Unlock()
	var c *Conn
	if l != nil {
		c = m.track(conn, creds)
	}
	if c == nil {
		_ = raw.Close()
		return
	}
	if l.onAccept != nil {
		if err := l.onAccept(c); err != nil {
			m.reject(raw, err)
			_ = c.Close()
			return
		}
	}
	_ = raw.SetDeadline(time.Time{})
	l.deliver(c)
}

func (m *mux) reject(raw net.Conn, err error) {
	_ = raw.Close()
	if errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrSuperseded) {
		m.log.Error("connection rejected", "from", raw.RemoteAddr().String(), "error", err)
		return
	}
	m.log.Debug("connection rejected", "from", raw.RemoteAddr().String(), "error", err)
}

// configFor selects the TLS configuration for a client. A client certificate is required unless one of
// anonymousProtocols is the only protocol requested.
func (m *mux) configFor(hello *tls.ClientHelloInfo) (*tls.Config, *credentials, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	tooEarly := m.bootstrapOnly && !slices.Equal(hello.SupportedProtos, []string{alpnBootstrap})
	if m.creds == nil || tooEarly {
		return nil, nil, errors.New("this node has not joined a cluster yet")
	}
	if len(hello.SupportedProtos) == 1 && slices.Contains(anonymousProtocols, hello.SupportedProtos[0]) {
		return m.creds.joinServer(), m.creds, nil
	}
	var alpns []string
	for alpn := range m.listeners {
		if !slices.Contains(anonymousProtocols, alpn) {
			alpns = append(alpns, alpn)
		}
	}
	if !slices.ContainsFunc(hello.SupportedProtos, func(p string) bool { return slices.Contains(alpns, p) }) {
		return nil, nil, fmt.Errorf("unsupported protocols %q", hello.SupportedProtos)
	}
	return m.creds.server(alpns), m.creds, nil
}

// dial connects to a member. If wantNode is empty, any member is accepted.
func (m *mux) dial(ctx context.Context, addr, alpn, wantNode string) (*Conn, error) {
	m.mu.Lock()
	creds := m.creds
	m.mu.Unlock()
	if creds == nil {
		return nil, fmt.Errorf("dial %s: %w", addr, ErrNotRunning)
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := m.network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, creds.client(alpn, wantNode))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	c := m.track(conn, creds)
	if c == nil {
		_ = raw.Close()
		return nil, fmt.Errorf("dial %s: %w", addr, ErrNotRunning)
	}
	return c, nil
}

// track registers a connection whose handshake used creds. It returns nil if the mux is closed, or if the peer's CA
// was retired during the handshake.
func (m *mux) track(conn *tls.Conn, creds *credentials) *Conn {
	c := &Conn{Conn: conn, mux: m, ownCert: string(creds.cert.Certificate[0])}
	if certs := conn.ConnectionState().PeerCertificates; len(certs) > 0 {
		_, c.peer = certNames(certs[0])
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || creds != m.creds && c.peer != "" && !m.trusts(c) {
		return nil
	}
	m.conns[c] = struct{}{}
	return c
}

func (m *mux) untrack(c *Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.conns, c)
}

// protoListener is the net.Listener for one protocol.
type protoListener struct {
	mux      *mux
	alpn     string
	onAccept func(*Conn) error
	queue    chan net.Conn
	once     sync.Once
	done     chan struct{}
}

func (l *protoListener) deliver(c *Conn) {
	timer := time.NewTimer(handshakeTimeout)
	defer timer.Stop()
	select {
	case l.queue <- c:
	case <-l.done:
		_ = c.NetConn().Close()
		l.mux.untrack(c)
	case <-timer.C: // Accept was not called in time
		_ = c.NetConn().Close()
		l.mux.untrack(c)
	}
}

// Accept waits for the protocol's next connection, which has type *Conn.
func (l *protoListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close unregisters the protocol. Existing connections stay open.
func (l *protoListener) Close() error {
	l.once.Do(func() {
		l.mux.mu.Lock()
		if l.mux.listeners[l.alpn] == l {
			delete(l.mux.listeners, l.alpn)
		}
		l.mux.mu.Unlock()
		close(l.done)
	})
	return nil
}

func (l *protoListener) Addr() net.Addr { return l.mux.ln.Addr() }
