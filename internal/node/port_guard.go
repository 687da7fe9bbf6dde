package node

import (
	"net"
	"net/netip"
	"sync/atomic"
)

// portGuard rejects connections from this host's jobs to narwhal's own ports. Jobs can reach those ports through the
// gateway of their Docker network.
type portGuard struct {
	isJob atomic.Pointer[func(netip.Addr) bool] // nil until the executor exists
}

// block starts rejecting connections from addresses for which isJob returns true.
func (g *portGuard) block(isJob func(netip.Addr) bool) { g.isJob.Store(&isJob) }

func (g *portGuard) blocks(addr net.Addr) bool {
	isJob := g.isJob.Load()
	tcp, ok := addr.(*net.TCPAddr)
	return isJob != nil && ok && (*isJob)(tcp.AddrPort().Addr())
}

// listener wraps ln so that it silently closes blocked connections.
func (g *portGuard) listener(ln net.Listener) net.Listener { return guardedListener{ln, g} }

type guardedListener struct {
	net.Listener
	guard *portGuard
}

// Accept implements net.Listener.
func (l guardedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.guard.blocks(conn.RemoteAddr()) {
			return conn, err
		}
		_ = conn.Close()
	}
}
