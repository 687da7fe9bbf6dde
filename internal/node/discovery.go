package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/lib/bootstraptoken"
	"github.com/codepr/narwhal/internal/node/discovery"
)

const discoveryTimeout = 10 * time.Second

// discover replaces --join auto with the addresses of nodes in the token's cluster. A node that is already a member
// must be able to start before its peers, so it uses findMembers instead.
func (n *node) discover(ctx context.Context) error {
	c := &n.cfg.Cluster
	if !c.Discover {
		return nil
	}
	if member, err := cluster.IsMember(n.cfg.DataDir); member || err != nil {
		return err
	}
	verifier, err := cluster.NewHostVerifier(c.Token)
	if err != nil {
		return fmt.Errorf("--join auto needs --token or --token-file: %w", err)
	}
	from, err := listenIP(c.Listen)
	if err != nil {
		return fmt.Errorf("--cluster-listen: %w", err)
	}
	n.log.Info("searching for the cluster by mDNS")
	if c.Join, err = discovery.Find(ctx, from, discoveryTimeout, verifier.Verify); err != nil {
		if bootstraptoken.Secret(c.Token) != nil {
			err = fmt.Errorf("%w (to create a cluster, list all its hosts in --join instead)", err)
		}
		return fmt.Errorf("--join auto: %w; %s", err, discoveryAdvice(err))
	}
	n.log.Info("found the cluster", "nodes", strings.Join(c.Join, ","))
	return nil
}

// findMembers implements cluster.Config.Discover with one mDNS query, if the node has --join auto.
func (n *node) findMembers(ctx context.Context, check func(context.Context, string) error) (addrs []string) {
	if !n.cfg.Cluster.Discover {
		return nil
	}

	from, err := listenIP(n.cfg.Cluster.Listen)
	if err == nil {
		addrs, err = discovery.Find(ctx, from, time.Second, check)
	}
	if err != nil {
		n.log.Debug("found no member by mDNS", "error", err)
	}
	return addrs
}

func discoveryAdvice(err error) string {
	const byAddress = "use --join HOST with the address of a running node"
	notFound, ok := errors.AsType[*discovery.NotFoundError](err)
	switch {
	case errors.Is(err, discovery.ErrNoLink):
		return "set --cluster-listen to this host's address on the subnet, or " + byAddress
	case !ok:
		return byAddress
	case len(notFound.Rejected) > 0:
		return "copy the file join-token from a running node of the cluster, or " + byAddress
	}
	return "check that a node runs on this subnet without --mdns=false, and that no firewall blocks UDP from or to " +
		"port 5353, or " + byAddress
}

// listenIP returns the IP address of a host or host:port to listen on. It is unspecified if the host is empty.
func listenIP(listen string) (netip.Addr, error) {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		host = listen
	}
	if host == "" {
		return netip.IPv4Unspecified(), nil
	}
	addr, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	ip, _ := netip.AddrFromSlice(addr.IP)
	return ip.Unmap(), nil
}

// advertise answers the mDNS queries of nodes that start with --join auto. The node keeps running if that fails.
func (n *node) advertise(ctx context.Context) error {
	select {
	case <-n.cluster.Ready(): // the address is now known
	case <-ctx.Done():
		return nil
	}
	addr, err := netip.ParseAddrPort(n.cluster.Self().Addr)
	if err == nil {
		err = discovery.Advertise(ctx, n.cluster.Identity().NodeID, addr)
	}
	if errors.Is(err, discovery.ErrNoLink) {
		n.log.Debug("not advertising by mDNS", "address", addr, "error", err)
	} else if err != nil {
		n.log.Warn("cannot advertise by mDNS; --join auto will not find this node", "error", err)
	}
	<-ctx.Done()
	return nil
}

// advertises reports whether the node uses mDNS. A node that listens on loopback never does, whichever address it
// gives to other nodes.
func (n *node) advertises() bool {
	bound, ok := n.cluster.Addr().(*net.TCPAddr)
	return n.cfg.Cluster.MDNS && ok && !bound.IP.IsLoopback()
}
