package services

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	maxDatagram = 64 << 10
	// udpIdleTimeout is how long responses are forwarded after a client's last datagram.
	udpIdleTimeout = 90 * time.Second
	// maxUDPClients limits the sockets and buffers of one port. A further client replaces an arbitrary one.
	maxUDPClients = 128
)

// udpRelay forwards the datagrams of one local socket. Each client has its own socket to the service.
type udpRelay struct {
	local   *net.UDPConn
	target  string
	running *sync.WaitGroup

	mu      sync.Mutex
	clients map[netip.AddrPort]net.Conn
}

func (f *forwarder) listenUDP(ctx context.Context, ip net.IP, port int, target string) (int, error) {
	local, err := net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: port})
	if err != nil {
		return 0, err
	}
	r := &udpRelay{local: local, target: target, running: &f.running, clients: make(map[netip.AddrPort]net.Conn)}
	f.running.Go(func() {
		defer closeWith(ctx, local)()
		for buf := make([]byte, maxDatagram); ctx.Err() == nil; {
			n, client, err := local.ReadFromUDPAddrPort(buf)
			if err != nil {
				backoff.Sleep(ctx, retryDelay)
				continue
			}
			r.send(ctx, client, buf[:n])
		}
	})
	return local.LocalAddr().(*net.UDPAddr).Port, nil
}

// send forwards a client's datagram. It drops the datagram after an error.
func (r *udpRelay) send(ctx context.Context, client netip.AddrPort, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	conn := r.clients[client]
	if conn == nil {
		var err error
		if conn, err = (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "udp", r.target); err != nil {
			return
		}
		for other, old := range r.clients {
			if len(r.clients) < maxUDPClients {
				break
			}
			_ = old.Close()
			delete(r.clients, other)
		}
		r.clients[client] = conn
		r.running.Go(func() { r.respond(ctx, client, conn) })
	}
	_ = conn.SetReadDeadline(time.Now().Add(udpIdleTimeout))
	_, _ = conn.Write(data)
}

// respond forwards the service's datagrams to a client, until its socket is idle or closed.
func (r *udpRelay) respond(ctx context.Context, client netip.AddrPort, conn net.Conn) {
	defer closeWith(ctx, conn)()
	for buf := make([]byte, maxDatagram); ; {
		n, err := conn.Read(buf)
		if err != nil {
			break
		}
		_, _ = r.local.WriteToUDPAddrPort(buf[:n], client)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[client] == conn {
		delete(r.clients, client)
	}
}
