package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Network is a virtual network that can be partitioned. Each node has a network namespace, with a veth pair to every
// other namespace and one to the host. It uses no bridge, because Docker's firewall rules would apply to one. It
// requires root.
type Network struct {
	prefix     string // name prefix of all namespaces and host interfaces
	hostAddr   string // the host's address in the network
	namespaces []Namespace
}

// Namespace is the network namespace of one node.
type Namespace struct {
	Name string // also the name of the host's end of the veth pair
	Addr string
}

// NewNetwork creates a network for n nodes. Close removes it.
func NewNetwork(ctx context.Context, n int) (*Network, error) {
	// Interface names are limited to 15 bytes. The process ID keeps the networks of concurrent processes apart.
	pid := os.Getpid()
	subnet, err := freeSubnet(pid)
	if err != nil {
		return nil, err
	}
	network := &Network{prefix: fmt.Sprintf("nw%d", pid), hostAddr: subnet + "254"}
	for i := 1; i <= n; i++ {
		ns := Namespace{Name: fmt.Sprintf("%sn%d", network.prefix, i), Addr: fmt.Sprintf("%s%d", subnet, i)}
		if err := network.add(ctx, ns); err != nil {
			return nil, errors.Join(err, network.Close())
		}
	}
	return network, nil
}

// freeSubnet returns the prefix of a /24 in which this host has no address. The range lies outside
// the pool of job networks, where a concurrent test could create an overlapping network.
func freeSubnet(pid int) (string, error) {
	taken, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("find a free subnet: %w", err)
	}
	for i := range 256 {
		subnet := fmt.Sprintf("10.212.%d.", (pid+i)%256)
		if !slices.ContainsFunc(taken, func(a net.Addr) bool { return strings.HasPrefix(a.String(), subnet) }) {
			return subnet, nil
		}
	}
	return "", errors.New("find a free subnet: all of 10.212.0.0/16 is in use")
}

// add creates a namespace and links it to the host and to all existing namespaces.
func (n *Network) add(ctx context.Context, ns Namespace) error {
	if err := ip(ctx, "netns", "add", ns.Name); err != nil {
		return err
	}
	lines := []string{
		"-n " + ns.Name + " link set lo up",
		"-n " + ns.Name + " addr add " + ns.Addr + "/32 dev lo",
		"link add " + ns.Name + " type veth peer name here netns " + ns.Name,
		"addr add " + n.hostAddr + "/32 dev " + ns.Name,
		"link set " + ns.Name + " up",
		"-n " + ns.Name + " link set here up",
		"route add " + ns.Addr + " dev " + ns.Name + " src " + n.hostAddr,
		"-n " + ns.Name + " route add " + n.hostAddr + " dev here src " + ns.Addr,
	}
	for _, peer := range n.namespaces {
		// Each interface is named after the node at its other end.
		local, remote := strings.TrimPrefix(peer.Name, n.prefix), strings.TrimPrefix(ns.Name, n.prefix)
		lines = append(lines,
			"-n "+ns.Name+" link add "+local+" type veth peer name "+remote+" netns "+peer.Name,
			"-n "+ns.Name+" link set "+local+" up",
			"-n "+peer.Name+" link set "+remote+" up",
			"-n "+ns.Name+" route add "+peer.Addr+" dev "+local+" src "+ns.Addr,
			"-n "+peer.Name+" route add "+ns.Addr+" dev "+remote+" src "+peer.Addr,
		)
	}
	n.namespaces = append(n.namespaces, ns)
	for _, line := range lines {
		if err := ip(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// Close removes the network. Call it after the nodes have exited. The links between nodes are deleted together with
// their namespaces.
func (n *Network) Close() error {
	ctx := context.Background() // clean up even if the caller was canceled
	var errs []error
	for _, ns := range n.namespaces {
		errs = append(errs, ip(ctx, "link", "del", ns.Name), ip(ctx, "netns", "del", ns.Name))
	}
	return errors.Join(errs...)
}

func ip(ctx context.Context, args ...string) error { return run(ctx, append([]string{"ip"}, args...)) }

func run(ctx context.Context, argv []string) error {
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return nil
}

// wrap returns a command line that execs argv inside the namespace.
func (ns Namespace) wrap(argv ...string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + ns.Name, "--"}, argv...)
}

// Filter adds an iptables rule for the packets that ns receives from another namespace. The arguments are the rule's
// matches and target.
func (ns Namespace) Filter(ctx context.Context, from Namespace, rule ...string) error {
	return run(ctx, append(ns.wrap("iptables", "-w", "-A", "INPUT", "-s", from.Addr), rule...))
}

// Drop discards all packets from one node to another. The opposite direction is not affected.
func (c *Cluster) Drop(ctx context.Context, from, to *Node) error {
	return to.Namespace.Filter(ctx, from.Namespace, "-j", "DROP")
}

// Isolate partitions n from all other nodes. The host can still reach it.
func (c *Cluster) Isolate(ctx context.Context, n *Node) error {
	var errs []error
	for _, other := range c.Nodes {
		if other != n {
			errs = append(errs, c.Drop(ctx, n, other), c.Drop(ctx, other, n))
		}
	}
	return errors.Join(errs...)
}

// Heal removes all rules that Drop, Isolate and Namespace.Filter added.
func (c *Cluster) Heal(ctx context.Context) error {
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, run(ctx, n.Namespace.wrap("iptables", "-w", "-F", "INPUT")))
	}
	return errors.Join(errs...)
}
