package cluster

import (
	"context"
	"fmt"
	"net/netip"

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
		if c.addressValid(announced.Addr()) {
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
func (c *Cluster) addressValid(ip netip.Addr) bool {
	if bound := netip.MustParseAddrPort(c.mux.ln.Addr().String()); c.cfg.Advertise != "" || !bound.Addr().IsUnspecified() {
		return true // the operator configured the address
	}
	peers := c.members.knownAddresses()
	for _, peer := range peers {
		if from, err := c.cfg.Network.LocalIP(peer); err != nil || from.Equal(ip.AsSlice()) {
			return true
		}
	}
	return len(peers) == 0 && !ip.IsLoopback() && c.cfg.Network.Has(ip)
}
