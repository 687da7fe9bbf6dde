package node

import (
	"fmt"
	"net"
	"strconv"

	"github.com/codepr/narwhal/cluster"
)

// advertisedAddr returns the host:port at which others can reach a listener. It is the configured address if there is
// one, or else the bound address. If the listener is bound to all interfaces, it is the local address of the route to
// the first peer.
func advertisedAddr(configured string, bound net.Addr, peers []string) (string, error) {
	if configured != "" {
		return configured, nil
	}
	addr, ok := bound.(*net.TCPAddr)
	if !ok || !addr.IP.IsUnspecified() {
		return bound.String(), nil
	}
	target := "192.0.2.1" // reserved by RFC 5737; selects the default route
	if len(peers) > 0 {
		target = peers[0]
		if host, _, err := net.SplitHostPort(target); err == nil {
			target = host
		}
	}
	port := strconv.Itoa(addr.Port)
	conn, err := net.Dial("udp", net.JoinHostPort(target, "9")) // only consults the routing table; nothing is sent
	if err != nil {
		return net.JoinHostPort("127.0.0.1", port), nil // without a network, all nodes must be on this host
	}
	defer func() { _ = conn.Close() }()
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err != nil {
		return "", fmt.Errorf("find this host's address: %w", err)
	}
	return net.JoinHostPort(host, port), nil
}

// trimDefaultPort removes the port from addr if it is the default cluster port.
func trimDefaultPort(addr string) string {
	if host, port, err := net.SplitHostPort(addr); err == nil && port == cluster.DefaultPort {
		return host
	}
	return addr
}
