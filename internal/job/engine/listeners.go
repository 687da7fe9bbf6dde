package engine

// This file lists the open ports of a network namespace; see sock_diag(7). Reading /proc/net/tcp instead would walk all of
// the host's connections.

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	sockdiag "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// port is a port number of "tcp" or "udp".
type port struct {
	network string
	number  int
}

// binding describes the sockets that listen on a port.
type binding struct {
	everywhere bool // one of them listens on all addresses, not only on loopback
}

// The layout of struct inet_diag_req_v2 and struct inet_diag_msg.
const (
	requestSize   = 56
	statesOffset  = 4
	portOffset    = 4
	addressOffset = 8
	minReplySize  = addressOffset + 16
)

// The states of a socket that waits for clients.
var listenStates = map[string]struct{ protocol, state byte }{
	"tcp": {unix.IPPROTO_TCP, unix.BPF_TCP_LISTEN},
	"udp": {unix.IPPROTO_UDP, unix.BPF_TCP_CLOSE}, // bound, and not connected
}

func (n *network) openDiag() (err error) {
	n.do(func() { n.diag, err = sockdiag.Dial(unix.NETLINK_SOCK_DIAG, nil) })
	if err == nil {
		_, err = n.listeners()
	}
	if err != nil {
		return fmt.Errorf("list the open ports: %w; the kernel needs the modules tcp_diag and udp_diag", err)
	}
	return nil
}

// listeners returns the ports that can be reached at localhost.
func (n *network) listeners() (map[port]binding, error) {
	found := make(map[port]binding)
	for network, want := range listenStates {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			request := make([]byte, requestSize)
			request[0] = family
			request[1] = want.protocol
			binary.NativeEndian.PutUint32(request[statesOffset:], 1<<want.state)

			header := sockdiag.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: sockdiag.Request | sockdiag.Dump}
			replies, err := n.diag.Execute(sockdiag.Message{Header: header, Data: request})
			if err != nil {
				return nil, err
			}

			for _, reply := range replies {
				if address, ok := parseListener(reply.Data); ok {
					p := port{network, int(address.Port())}
					found[p] = binding{everywhere: found[p].everywhere || address.Addr().IsUnspecified()}
				}
			}
		}
	}
	return found, nil
}

// parseListener returns the local address in a reply. ok is false if a connection to localhost does not reach it.
func parseListener(reply []byte) (address netip.AddrPort, ok bool) {
	if len(reply) < minReplySize {
		return address, false
	}

	ip := netip.AddrFrom16([16]byte(reply[addressOffset:])).Unmap()
	if reply[0] == unix.AF_INET {
		ip = netip.AddrFrom4([4]byte(reply[addressOffset:]))
	}
	isLocalhost := ip == netip.IPv6Loopback() || ip == netip.AddrFrom4([4]byte{127, 0, 0, 1})
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(reply[portOffset:])), isLocalhost || ip.IsUnspecified()
}
