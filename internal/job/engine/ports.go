package engine

// This file gives the job and its engine one localhost, as on a single machine. Each port that is open in one network
// namespace is opened in the other too, and forwarded.

import (
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/portrelay"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// mirrorInterval is the delay for a port that opens or closes without a request to the engine.
const mirrorInterval = 100 * time.Millisecond

// loopbackTimeout limits a connection attempt, which blocks the namespace's thread if the server's queue is full.
const loopbackTimeout = 5 * time.Second

var loopbackIPs = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}

// portMirror keeps the ports of the two namespaces equal.
type portMirror struct {
	relays *portrelay.Group

	mu          sync.Mutex
	job, engine side
}

// side is one of the namespaces.
type side struct {
	*network
	// own holds the ports that the sidecar has opened there. Those without listeners are not copies, and stay open.
	own map[port][]portrelay.Listener
}

// newPortMirror returns a mirror that ignores the engine's port private.
func newPortMirror(relays *portrelay.Group, job, engine *network, private port) *portMirror {
	return &portMirror{
		relays: relays,
		job:    side{job, make(map[port][]portrelay.Listener)},
		engine: side{engine, map[port][]portrelay.Listener{private: nil}},
	}
}

func (m *portMirror) run(ctx context.Context) {
	for backoff.Sleep(ctx, mirrorInterval) {
		m.sync()
	}
}

// sync opens and closes the copies. A port that cannot be opened is tried again by the next call.
func (m *portMirror) sync() {
	m.mu.Lock()
	defer m.mu.Unlock()

	inJob, errJob := m.job.servers()
	atEngine, errEngine := m.engine.servers()
	if errJob != nil || errEngine != nil {
		return
	}

	// The job has its services on loopback only. On GitHub, containers reach them at the host's other addresses too.
	for p := range inJob {
		inJob[p] = binding{everywhere: true}
	}
	m.copyPorts(atEngine, m.engine, m.job)
	m.copyPorts(inJob, m.job, m.engine)
}

// servers returns the open ports, except the sidecar's.
func (s side) servers() (map[port]binding, error) {
	found, err := s.listeners()
	for p := range s.own {
		delete(found, p)
	}
	return found, err
}

// copyPorts makes the copies in to match the servers in from.
func (m *portMirror) copyPorts(servers map[port]binding, from, to side) {
	for p, copies := range to.own {
		if _, stays := servers[p]; stays || copies == nil {
			continue
		}
		for _, l := range copies {
			_ = l.Close()
		}
		delete(to.own, p)
	}

	for p, b := range servers {
		if _, exists := to.own[p]; exists {
			continue
		}
		addresses := loopbackIPs
		if b.everywhere {
			addresses = []net.IP{nil}
		}

		to.do(func() {
			for _, ip := range addresses {
				if l, err := m.relays.Listen(p.network, ip, p.number, from.dialLocalhost(p.number)); err == nil {
					to.own[p] = append(to.own[p], l)
				}
			}
		})
	}
}

// dialLocalhost returns a function that connects to a port in the namespace, over IPv4 or else IPv6.
func (n *network) dialLocalhost(number int) portrelay.Dial {
	return func(ctx context.Context, network string) (conn net.Conn, err error) {
		n.do(func() {
			for _, ip := range loopbackIPs {
				address := net.JoinHostPort(ip.String(), strconv.Itoa(number))
				if conn, err = (&net.Dialer{Timeout: loopbackTimeout}).DialContext(ctx, network, address); err == nil {
					return
				}
			}
		})
		return conn, err
	}
}
