package cluster

import (
	"fmt"
	"net"
	"net/netip"
)

// Ping sends one gossip probe to a member over UDP, and waits for the response for at most Config.ProbeTimeout. Call
// it only after Ready.
func (c *Cluster) Ping(m Member) error {
	addr, err := netip.ParseAddrPort(m.Addr)
	if err == nil {
		_, err = c.gossip.list.Ping(memberName(m.ID, m.Incarnation), net.UDPAddrFromAddrPort(addr))
	}
	if err != nil {
		return fmt.Errorf("ping %s: %w", m.Addr, err)
	}
	return nil
}
