package engine

// This file connects the engine's network namespace to the job's, which acts as its router. All of the engine's traffic
// therefore has the job's address, and passes the job's firewall.

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"

	sockdiag "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The link between the namespaces. Its addresses are from a range that RFC 7335 keeps for use within one host.
const (
	jobLink       = "engine0"
	engineLink    = "eth0"
	jobAddress    = "192.0.0.1"
	engineAddress = "192.0.0.2"
	linkPrefix    = "/30"
)

// The addresses of containers: on Docker's default bridge, and on the networks that the job creates.
const (
	bridgeGateway = "172.17.0.1"
	bridgeAddress = bridgeGateway + "/16"
	networkPool   = "172.18.0.0/16"
)

// network is a network namespace in which this process can create sockets.
type network struct {
	calls chan func() // run by a thread in the namespace; nil for the process's own
	diag  *sockdiag.Conn
}

func ownNetwork() (*network, error) {
	n := new(network)
	return n, n.openDiag()
}

// networkOf returns the network namespace of a process. It keeps a thread there, because entering needs a capability.
func networkOf(pid int) (*network, error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, err
	}
	defer func() { _ = namespace.Close() }()

	n := &network{calls: make(chan func())}
	var thread sync.WaitGroup // not waited for: it runs until the process exits
	thread.Go(func() {
		runtime.LockOSThread()
		for call := range n.calls {
			call()
		}
	})

	n.do(func() { err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET) })
	if err != nil {
		return nil, fmt.Errorf("enter the engine's network: %w", err)
	}
	return n, n.openDiag()
}

// do calls f in the namespace. The sockets that f creates stay in it.
func (n *network) do(f func()) {
	if n.calls == nil {
		f()
		return
	}

	done := make(chan struct{})
	n.calls <- func() {
		defer close(done)
		f()
	}
	<-done
}

// connect links the job's network to that of the engine, whose first process is pid.
func connect(engine *network, pid int) error {
	mtu, err := outsideMTU()
	if err != nil {
		return err
	}
	if err := addRules(); err != nil {
		return fmt.Errorf("add nftables rules: %w", err)
	}

	if err := keepRoute(bridgeGateway); err != nil {
		return fmt.Errorf("keep the route to %s: %w", bridgeGateway, err)
	}

	attrs := netlink.NewLinkAttrs()
	attrs.Name = jobLink
	attrs.MTU = mtu
	pair := netlink.NewVeth(attrs)
	pair.PeerName = engineLink
	pair.PeerNamespace = netlink.NsPid(pid)
	if old, err := netlink.LinkByName(jobLink); err == nil { // left by a start that the node did not complete
		_ = netlink.LinkDel(old)
	}
	if err := netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("create a link: %w", err)
	}

	engine.do(func() {
		err = errors.Join(configureLink("lo", "", ""), configureLink(engineLink, engineAddress, jobAddress, "0.0.0.0/0"))
	})
	return errors.Join(
		err,
		configureLink(jobLink, jobAddress, engineAddress, bridgeAddress, networkPool),
		setSysctl("net/ipv4/conf/"+jobLink+"/rp_filter", "1"),
		setSysctl("net/ipv4/ip_unprivileged_port_start", "0"),
		setSysctl("net/ipv4/ip_forward", "1"),
	)
}

// keepRoute makes the job's present route to an address outlast the routes to the engine. The host usually has the address of
// the engine's bridge too, and may serve a registry or a proxy there.
func keepRoute(address string) error {
	ip := net.ParseIP(address)
	routes, err := netlink.RouteGet(ip)
	if errors.Is(err, unix.ENETUNREACH) || err == nil && routes[0].Gw == nil {
		return nil
	}
	if err != nil {
		return err
	}

	destination := &net.IPNet{IP: ip, Mask: net.CIDRMask(32, 32)}
	return netlink.RouteReplace(&netlink.Route{LinkIndex: routes[0].LinkIndex, Dst: destination, Gw: routes[0].Gw})
}

// outsideMTU returns the smallest MTU of the namespace's links.
func outsideMTU() (int, error) {
	links, err := net.Interfaces()
	mtu := 1500
	for _, link := range links {
		if link.Flags&net.FlagUp != 0 {
			mtu = min(mtu, link.MTU)
		}
	}
	return mtu, err
}

// configureLink starts a link with an address, if there is one, and routes the given networks to its peer.
func configureLink(name, address, peer string, networks ...string) error {
	link, err := netlink.LinkByName(name)
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil || address == "" {
		return err
	}

	own, err := netlink.ParseAddr(address + linkPrefix)
	if err != nil {
		return err
	}
	errs := []error{netlink.AddrAdd(link, own)}
	for _, cidr := range networks {
		_, destination, _ := net.ParseCIDR(cidr) // a constant
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: destination, Gw: net.ParseIP(peer)}
		if err := netlink.RouteAdd(route); !errors.Is(err, unix.EEXIST) { // the job's own network has precedence
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// setSysctl changes a setting of the calling thread's network namespace.
func setSysctl(name, value string) error { return os.WriteFile("/proc/sys/"+name, []byte(value), 0) }
