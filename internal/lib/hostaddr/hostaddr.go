// Package hostaddr finds the IP address at which other hosts can reach this one.
//
// Invariant: it only reads the routing table and the interfaces, and sends no packet to the addresses that it is given.
//
// Start reading at [Default].
package hostaddr

import (
	"net"
	"net/netip"
	"slices"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Loopback is the address of a host without a network. Only nodes on the same host can reach it.
var Loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// localBridge matches the interfaces that lead only to this host's containers and virtual machines. Other hosts often
// have the same addresses on them. The names with nwl are narwhal's job networks.
var localBridge = lazyregexp.New(
	`^(docker.*|br-[0-9a-f]{12}|nwl[a-z2-7]{12}|(cni-)?podman\d+|(cni|virbr|lxcbr|lxdbr|incusbr)\d+)$`)

// Source returns the source address of packets to peer, a host:port. It returns false if there is no route.
func Source(peer string) (netip.Addr, bool) {
	conn, err := net.Dial("udp", peer)
	if err != nil {
		return netip.Addr{}, false
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), true
}

// Default returns the address to advertise if no peer is known: that of the default route, or else that of the first
// connected interface. It prefers IPv4, and never returns a link-local address. Without any, it returns Loopback.
func Default() netip.Addr {
	own := interfaceAddrs()
	// The addresses are reserved for documentation, so they select the default routes.
	for _, outside := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} {
		if ip, ok := Source(outside); ok && ip.IsGlobalUnicast() {
			return ip
		}
		family := netip.MustParseAddrPort(outside).Addr().BitLen()
		if i := slices.IndexFunc(own, func(ip netip.Addr) bool { return ip.BitLen() == family }); i >= 0 {
			return own[i]
		}
	}
	return Loopback
}

// interfaceAddrs returns the addresses of the interfaces that may lead to other hosts. It omits an interface that
// cannot be read, such as one that was just deleted.
func interfaceAddrs() (ips []netip.Addr) {
	const connected = net.FlagUp | net.FlagRunning
	interfaces, _ := net.Interfaces()
	for _, iface := range interfaces {
		if iface.Flags&(connected|net.FlagLoopback) != connected || localBridge.MatchString(iface.Name) {
			continue
		}
		addrs, _ := iface.Addrs()
		for _, addr := range addrs {
			if prefix, err := netip.ParsePrefix(addr.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
				ips = append(ips, prefix.Addr())
			}
		}
	}
	return ips
}
