package main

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

// firewallEvery is how often the table is written though no node has come or gone: who loads
// the machine's own firewall anew may have removed it.
const firewallEvery = time.Minute

// firewallAgain is how soon it is tried again where it could not be written.
const firewallAgain = 10 * time.Second

// keepJobsOff keeps this node's containers off the ports of all nodes.
func (n *node) keepJobsOff(ctx context.Context) error {
	docker, ok := n.runner.executor.(*executor.Docker)
	if ok && n.cfg.jobFirewall {
		n.followPorts(ctx, docker)
	} else if ok {
		if err := docker.KeepOffNothing(ctx); err != nil { // as where there never was a table
			n.log.Debug("no job firewall is removed", "reason", err)
		}
		n.load.change(func(l *cluster.Load) { l.Open = true })
	}
	<-ctx.Done()
	return nil
}

func (n *node) followPorts(ctx context.Context, docker *executor.Docker) {
	var tcp, udp []netip.AddrPort
	open := false
	again := time.NewTicker(firewallEvery)
	defer again.Stop()
	for due := true; ctx.Err() == nil; {
		snap, changed := n.cluster.Watch()
		nowTCP, nowUDP := ports(snap.Members)
		// Who has just started doesn't know all members before it knows who leads: until then an earlier table holds.
		if snap.HasLeader && (due || !slices.Equal(tcp, nowTCP) || !slices.Equal(udp, nowUDP)) {
			err := docker.KeepOff(ctx, nowTCP, nowUDP)
			if ctx.Err() != nil {
				return
			}
			tcp, udp, due = nowTCP, nowUDP, false
			if again.Reset(firewallEvery); err != nil {
				again.Reset(firewallAgain)
			}
			if was := open; was != (err != nil) {
				open = !was
				n.load.change(func(l *cluster.Load) { l.Open = open })
				n.tellOpen(err)
			}
		}
		select {
		case <-changed:
		case <-again.C:
			due = true
		case <-ctx.Done():
		}
	}
}

func (n *node) tellOpen(err error) {
	if err == nil {
		n.log.Info("jobs are kept off the ports of other nodes again")
		return
	}
	n.log.Warn("this node's jobs reach the ports of other nodes: keeping them off takes root, nftables and an engine that is not rootless; see docs/isolation.md", "reason", err)
}

// ports are what members are reached at: by TCP, and by UDP.
func ports(members []cluster.Member) (tcp, udp []netip.AddrPort) {
	for _, m := range members {
		at, err := netip.ParseAddrPort(m.Addr)
		if err != nil || m.State == cluster.Left {
			continue
		}
		tcp, udp = append(tcp, at), append(udp, at)
		host, port, _ := net.SplitHostPort(m.Offer.APIAddr)
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			continue
		}
		api, err := netip.ParseAddr(host)
		if err != nil { // a name, which is taken for that of the same machine
			api = at.Addr()
		}
		tcp = append(tcp, netip.AddrPortFrom(api, uint16(number)))
	}
	return tcp, udp
}
