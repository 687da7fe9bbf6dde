package discovery

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// The DNS-SD name of the cluster port.
const (
	service = "_narwhal._tcp"
	domain  = "local."
)

// link is a network interface that can carry mDNS, with its IPv4 subnets.
type link struct {
	iface   net.Interface
	subnets []netip.Prefix // each Addr is an address of this host
}

// contains reports whether ip is in one of the link's subnets.
func (l link) contains(ip netip.Addr) bool {
	return slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// linksOf returns the link that has the address ip, or all links if ip is unspecified. A loopback interface is not a
// link.
func linksOf(ip netip.Addr) ([]link, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list network interfaces: %w", err)
	}
	var links []link
	for _, iface := range interfaces {
		if iface.Flags&(net.FlagUp|net.FlagMulticast|net.FlagLoopback) != net.FlagUp|net.FlagMulticast {
			continue
		}
		addrs, err := iface.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", iface.Name, err)
		}
		l, selected := link{iface: iface}, false
		for _, addr := range addrs {
			if subnet, err := netip.ParsePrefix(addr.String()); err == nil && subnet.Addr().Is4() {
				l.subnets = append(l.subnets, subnet)
				selected = selected || ip.IsUnspecified() || ip == subnet.Addr()
			}
		}
		if selected {
			links = append(links, l)
		}
	}
	return links, nil
}
