package cluster

import (
	"context"
	"fmt"
	"net/netip"
)

// looks is how often in a row an address has to be another: a cable may be out for a moment.
const addressChecks = 3

// stayPut ends Run with ErrMoved when the others can't find this node where it told them: after a new
// lease, or where the network came up after the node. Gossip takes no new address of a node that
// runs, so it is for the next start to tell it.
func (c *Cluster) watchAddress(ctx context.Context) error {
	announced := netip.MustParseAddrPort(c.addr)
	for mismatches := 0; mismatches < addressChecks; {
		if !wait(ctx, c.cfg.LookAround) {
			return nil
		}
		if c.addressValid(announced.Addr()) {
			mismatches = 0
			continue
		}
		current, err := c.advertise(ctx)
		if err != nil || current.IP.IsLoopback() { // there is no network
			mismatches = 0
			continue
		}
		if mismatches++; mismatches == addressChecks {
			select {
			case c.fatal <- fmt.Errorf("%w: the others were told %s, it is %s now; the next start tells them", ErrMoved, announced, current):
			default: // it ends anyway
			}
		}
	}
	return nil
}

// isAt reports whether ip is still what a start would tell: where packets to one of the others
// leave from. A node that knows no other stays as long as the address is the machine's.
func (c *Cluster) addressValid(ip netip.Addr) bool {
	if bound := netip.MustParseAddrPort(c.mux.ln.Addr().String()); c.cfg.Advertise != "" || !bound.Addr().IsUnspecified() {
		return true // the operator has said so
	}
	peers := c.members.knownAddresses()
	for _, peer := range peers {
		if from, err := c.cfg.Network.LocalIP(peer); err != nil || from.Equal(ip.AsSlice()) {
			return true
		}
	}
	return len(peers) == 0 && !ip.IsLoopback() && c.cfg.Network.Has(ip)
}
