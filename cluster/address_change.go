package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// addressChecks is the number of consecutive checks that must find a changed address. A link can be down briefly.
const addressChecks = 3

const mdnsGroup = "224.0.0.251:5353"

// watchAddress stops Run with ErrMoved when the advertised address is no longer valid, for example after a new DHCP
// lease or if the network came up after the node. Gossip cannot change the address of a running node, so the node
// must restart to advertise the new one.
func (c *Cluster) watchAddress(ctx context.Context) error {
	announced := netip.MustParseAddrPort(c.addr)
	for mismatches := 0; mismatches < addressChecks; {
		if !backoff.Sleep(ctx, c.cfg.LookAround) {
			return nil
		}
		if c.addressValid(ctx, announced.Addr()) {
			mismatches = 0
			continue
		}
		current, err := c.advertise(ctx)
		if err != nil || current.IP.IsLoopback() { // the network is down
			mismatches = 0
			continue
		}
		if mismatches++; mismatches == addressChecks {
			select {
			case c.fatal <- fmt.Errorf("%w: %s is no longer valid; restart the node to advertise the new address",
				ErrMoved, announced):
			default: // the node is already stopping
			}
		}
	}
	return nil
}

// addressValid reports whether a restart could still advertise ip, that is, whether ip is the source address for
// packets to some peer. If there are no peers, it is enough that the host still has the address.
func (c *Cluster) addressValid(ctx context.Context, ip netip.Addr) bool {
	if c.addressConfigured() {
		return !c.nameMoved(ctx, ip)
	}
	peers := c.routeTargets(ctx)
	for _, peer := range peers {
		if from, err := c.cfg.Network.LocalIP(peer); err != nil || from.Equal(ip.AsSlice()) {
			return true
		}
	}
	return len(peers) == 0 && !ip.IsLoopback() && c.cfg.Network.Has(ip)
}

// hostName returns name:port if the operator gave the advertised address as a host name, and "" otherwise.
func (c *Cluster) hostName() string {
	addr := withPort(orDefault(c.cfg.Advertise, c.cfg.Bind), portOf(c.Addr()))
	host, _, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil || host == "" || host == "localhost" {
		return ""
	}
	return addr
}

// nameMoved reports whether the node's host name has stopped resolving to ip, and has another usable address.
func (c *Cluster) nameMoved(ctx context.Context, ip netip.Addr) (moved bool) {
	if c.hostName() == "" {
		return false
	}

	addrs, _ := c.cfg.Network.Resolve(ctx, c.hostName()) // during a DNS outage, the node keeps its address
	for _, text := range addrs {
		addr, err := netip.ParseAddrPort(text)
		if err != nil || addr.Addr() == ip {
			return false
		}

		canListen := c.cfg.Advertise != "" || c.cfg.Network.Has(addr.Addr())
		moved = moved || canListen
	}
	return moved
}

// addressConfigured reports whether the operator chose the advertised address. Such an address changes only with the
// DNS record of its name.
func (c *Cluster) addressConfigured() bool {
	return c.cfg.Advertise != "" || !netip.MustParseAddrPort(c.Addr().String()).Addr().IsUnspecified()
}

// routeTargets returns the peer addresses whose routes decide which address this node advertises, in random order.
//
// A peer with a loopback address is on this host, or is on another one and started without a network. Such peers
// therefore count only if neither a peer nor a join host has another address. One with this node's port never counts,
// because that address leads to this node.
//
// A peer to which this host has no route may advertise an address on another of its networks. It counts only if there
// is no route to any peer or join host. The peer corrects its address once it knows this node's.
func (c *Cluster) routeTargets(ctx context.Context) []string {
	known := slices.Collect(maps.Values(c.members.knownAddresses()))
	if len(known) == 0 {
		return nil
	}
	remote := slices.DeleteFunc(slices.Clone(known), isLoopback)
	if routable := c.withRoute(remote); len(routable) > 0 {
		return routable
	}
	remote = append(remote, slices.DeleteFunc(resolveJoinHosts(ctx, c.cfg, c.log), isLoopback)...)
	if routable := c.withRoute(remote); len(routable) > 0 {
		return routable
	}
	if len(remote) > 0 {
		// If the whole subnet was renumbered and has no default route, only mDNS can lead to the peers.
		if routable := c.withRoute([]string{mdnsGroup}); len(routable) > 0 {
			return routable
		}
		return remote
	}
	return slices.DeleteFunc(known, func(addr string) bool { return strings.HasSuffix(addr, ":"+portOf(c.Addr())) })
}

// withRoute returns the addresses to which this host has a route, except through loopback. It omits one that leads to
// this node: virtual machines often have the same address, each behind its own NAT.
func (c *Cluster) withRoute(addrs []string) []string {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool {
		from, err := c.cfg.Network.LocalIP(addr)
		return err == nil && (from.IsLoopback() || addr == net.JoinHostPort(from.String(), portOf(c.Addr())))
	})
}
