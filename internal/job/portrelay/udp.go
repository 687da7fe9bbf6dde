package portrelay

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	maxDatagram = 64 << 10
	// udpIdleTimeout is how long responses are forwarded after a client's last datagram.
	udpIdleTimeout = 90 * time.Second
	// maxUDPClients limits the sockets and buffers of one port. A further client replaces the one that is idle longest.
	maxUDPClients = 128
)

// udpRelay forwards the datagrams of one local socket. Each client has its own socket to the target.
type udpRelay struct {
	group *Group
	local *net.UDPConn
	dial  Dial

	mu      sync.Mutex
	clients map[netip.AddrPort]*udpClient
}

type udpClient struct {
	address  netip.AddrPort
	target   net.Conn
	lastSent time.Time
}

func (g *Group) listenUDP(ip net.IP, port int, dial Dial) (Listener, error) {
	local, err := net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: port})
	if err != nil {
		return Listener{}, err
	}

	r := &udpRelay{group: g, local: local, dial: dial, clients: make(map[netip.AddrPort]*udpClient)}
	g.running.Go(r.receive)
	return Listener{local, local.LocalAddr().(*net.UDPAddr).Port}, nil
}

// receive forwards the clients' datagrams until the local socket is closed.
func (r *udpRelay) receive() {
	defer closeWith(r.group.ctx, r.local)()
	for buf := make([]byte, maxDatagram); ; {
		n, client, err := r.local.ReadFromUDPAddrPort(buf)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			backoff.Sleep(r.group.ctx, retryDelay)
		default:
			r.send(client, buf[:n])
		}
	}
}

// send forwards a client's datagram. It drops the datagram after an error.
func (r *udpRelay) send(address netip.AddrPort, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()

	client := r.clients[address]
	if client == nil {
		target, err := r.dial(r.group.ctx, "udp")
		if err != nil {
			return
		}
		r.makeRoom()
		client = &udpClient{address: address, target: target}
		r.clients[address] = client
		r.group.running.Go(func() { r.respond(client) })
	}

	client.lastSent = time.Now()
	_ = client.target.SetReadDeadline(client.lastSent.Add(udpIdleTimeout))
	_, _ = client.target.Write(data)
}

// makeRoom removes a client if the port has too many. The caller holds r.mu.
func (r *udpRelay) makeRoom() {
	if len(r.clients) < maxUDPClients {
		return
	}

	byLastSent := func(a, b *udpClient) int { return a.lastSent.Compare(b.lastSent) }
	oldest := slices.MinFunc(slices.Collect(maps.Values(r.clients)), byLastSent)
	_ = oldest.target.Close()
	delete(r.clients, oldest.address)
}

// respond forwards the target's datagrams to a client, until its socket is idle or closed.
func (r *udpRelay) respond(client *udpClient) {
	defer closeWith(r.group.ctx, client.target)()
	for buf := make([]byte, maxDatagram); ; {
		n, err := client.target.Read(buf)
		if err != nil {
			break
		}
		_, _ = r.local.WriteToUDPAddrPort(buf[:n], client.address)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[client.address] == client {
		delete(r.clients, client.address)
	}
}
