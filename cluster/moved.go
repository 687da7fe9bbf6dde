package cluster

import (
	"context"
	"fmt"
	"net/netip"
)

// looks is how often in a row an address has to be another: a cable may be out for a moment.
const looks = 3

// stayPut ends Run with ErrMoved when the others can't find this node where it told them: after a new
// lease, or where the network came up after the node. Gossip takes no new address of a node that
// runs, so it is for the next start to tell it.
func (c *Cluster) stayPut(ctx context.Context) error {
	told := netip.MustParseAddrPort(c.addr)
	for away := 0; away < looks; {
		if !wait(ctx, c.cfg.LookAround) {
			return nil
		}
		if c.isAt(told.Addr()) {
			away = 0
			continue
		}
		now, err := c.advertise(ctx)
		if err != nil || now.IP.IsLoopback() { // there is no network
			away = 0
			continue
		}
		if away++; away == looks {
			select {
			case c.end <- fmt.Errorf("%w: the others were told %s, it is %s now; the next start tells them", ErrMoved, told, now):
			default: // it ends anyway
			}
		}
	}
	return nil
}

// isAt reports whether ip is still what a start would tell: where packets to one of the others
// leave from. A node that knows no other stays as long as the address is the machine's.
func (c *Cluster) isAt(ip netip.Addr) bool {
	if bound := netip.MustParseAddrPort(c.mux.ln.Addr().String()); c.cfg.Advertise != "" || !bound.Addr().IsUnspecified() {
		return true // the operator has said so
	}
	peers := c.board.knownAddresses()
	for _, peer := range peers {
		if from, err := c.cfg.Network.LocalIP(peer); err != nil || from.Equal(ip.AsSlice()) {
			return true
		}
	}
	return len(peers) == 0 && !ip.IsLoopback() && c.cfg.Network.Has(ip)
}
