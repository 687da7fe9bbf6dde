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
			case c.fatal <- fmt.Errorf("%w: advertised %s, now %s; restart the node to advertise the new address",
				ErrMoved, announced, current):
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
		return true
	}
	peers := c.routeTargets(ctx)
	for _, peer := range peers {
		if from, err := c.cfg.Network.LocalIP(peer); err != nil || from.Equal(ip.AsSlice()) {
			return true
		}
	}
	return len(peers) == 0 && !ip.IsLoopback() && c.cfg.Network.Has(ip)
}

// addressConfigured reports whether the operator chose the advertised address. The node never changes such an address.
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
