package node

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/executor"
)

const (
	// firewallRefreshInterval is how often the nftables table is rewritten although membership has not changed. Reloading
	// the host's own firewall may have deleted the table.
	firewallRefreshInterval = time.Minute
	// firewallRetryInterval is the wait after a failed write.
	firewallRetryInterval = 10 * time.Second
)

// runFirewall blocks traffic from this node's containers to the ports of all nodes, until ctx is done. If the firewall is
// disabled, it removes the rules of an earlier run instead.
func (n *node) runFirewall(ctx context.Context) error {
	docker, ok := n.worker.Docker()
	if ok && n.cfg.Worker.Executor.Firewall {
		n.updateFirewall(ctx, docker)
	} else if ok {
		if err := docker.ClearFirewall(ctx); err != nil { // expected if there never was a table
			n.log.Debug("job firewall not removed", "reason", err)
		}
		n.load.update(func(l *cluster.Load) { l.Open = true })
	}
	<-ctx.Done()
	return nil
}

// updateFirewall keeps the rules in step with the cluster's members, until ctx is done.
func (n *node) updateFirewall(ctx context.Context, docker *executor.Docker) {
	var tcp, udp []netip.AddrPort
	failing := false
	ticker := time.NewTicker(firewallRefreshInterval)
	defer ticker.Stop()
	for due := true; ctx.Err() == nil; {
		snap, changed := n.cluster.Watch()
		newTCP, newUDP := memberPorts(snap.Members)
		// A node that has just started may not know all members until it knows the leader. The rules of its previous run
		// stay in place until then.
		if snap.HasLeader && (due || !slices.Equal(tcp, newTCP) || !slices.Equal(udp, newUDP)) {
			err := docker.SetFirewall(ctx, newTCP, newUDP)
			if ctx.Err() != nil {
				return
			}
			tcp, udp, due = newTCP, newUDP, false
			if ticker.Reset(firewallRefreshInterval); err != nil {
				ticker.Reset(firewallRetryInterval)
			}
			if failing != (err != nil) {
				failing = !failing
				n.reportFirewall(err)
			}
		}
		select {
		case <-changed:
		case <-ticker.C:
			due = true
		case <-ctx.Done():
		}
	}
}

// reportFirewall gossips and logs that the firewall has failed or, if err is nil, recovered.
func (n *node) reportFirewall(err error) {
	n.load.update(func(l *cluster.Load) { l.Open = err != nil })
	if err == nil {
		n.log.Info("job firewall restored")
		return
	}
	n.log.Warn("no job firewall: this node's jobs can reach the ports of other nodes; "+
		"the firewall requires root, nftables and a Docker engine that is not rootless", "reason", err)
}

// memberPorts returns the TCP and UDP addresses on which the members listen.
func memberPorts(members []cluster.Member) (tcp, udp []netip.AddrPort) {
	for _, m := range members {
		clusterAddr, err := netip.ParseAddrPort(m.Addr)
		if err != nil || m.State == cluster.Left {
			continue
		}
		tcp, udp = append(tcp, clusterAddr), append(udp, clusterAddr)
		host, portText, _ := net.SplitHostPort(m.Offer.APIAddr)
		port, err := strconv.ParseUint(portText, 10, 16)
		if err != nil {
			continue
		}
		apiIP, err := netip.ParseAddr(host)
		if err != nil { // a host name; assume that it refers to the same host
			apiIP = clusterAddr.Addr()
		}
		tcp = append(tcp, netip.AddrPortFrom(apiIP, uint16(port)))
	}
	return tcp, udp
}
