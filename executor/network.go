package executor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/codepr/narwhal/fsm"
)

// networks are the bridges of this node: one for all jobs that have no services,
// on which they can't reach each other, and one for each that has.
type networks struct {
	createMu sync.Mutex // held while a subnet is chosen and taken
	pool     *subnetPool

	mu    sync.Mutex
	known map[string]netip.Prefix // of all of narwhal's in the engine, by name
	node  string                  // the name of the one for all jobs; empty as long as none was needed

	firewalled atomic.Pointer[[]string] // the bridges that KeepOff keeps off; nil where it does not
	firewallMu sync.Mutex               // who writes or removes the table
}

// network makes sure of the network that the attempt's containers are to be on,
// and gives its name.
func (d *Docker) network(ctx context.Context, t Task) (string, error) {
	if len(t.Work.Spec.Services) == 0 {
		return d.nodeNetwork(ctx)
	}
	bits := jobBits
	// Two addresses name the network itself, one is the machine's.
	for want := len(t.Work.Spec.Services) + 1; 1<<(32-bits)-3 < want; {
		bits--
	}
	d.nets.createMu.Lock()
	defer d.nets.createMu.Unlock()
	return d.createNetwork(ctx, d.containerName(t), bits, network.CreateOptions{Labels: labels(t, roleNetwork, "")})
}

// nodeNetwork gives the name of the bridge that jobs without services are on, and makes one
// where there is none.
func (d *Docker) nodeNetwork(ctx context.Context) (string, error) {
	d.nets.createMu.Lock()
	defer d.nets.createMu.Unlock()
	found, err := d.nodeNetworks(ctx)
	if err != nil {
		return "", err
	}
	names := make(map[string]int)
	for _, n := range found {
		names[n.Name]++
	}
	// What an earlier narwhal has made twice can't be used.
	found = slices.DeleteFunc(found, func(n network.Summary) bool { return names[n.Name] > 1 })
	name := d.nets.nodeNetwork()
	switch {
	case names[name] == 1:
	case len(found) > 0:
		name = found[0].Name
		d.nets.add(name, subnets(found[0].IPAM))
	default:
		name, err = d.createNetwork(ctx, "narwhal-"+string(d.cfg.Node), nodeBits, network.CreateOptions{
			Options: map[string]string{"com.docker.network.bridge.enable_icc": "false"},
			Labels:  map[string]string{labelCluster: d.cfg.Cluster, labelNode: string(d.cfg.Node), labelRole: roleNode},
		})
		if err != nil {
			return "", err
		}
	}
	d.nets.setNodeNetwork(name)
	return name, nil
}

// nodeNetworks are the node's own bridges. One is in use, but an engine may still make what a
// process that was killed had asked it for.
func (d *Docker) nodeNetworks(ctx context.Context) ([]network.Summary, error) {
	args := d.nodeFilter()
	args.Add("label", labelRole+"="+roleNode)
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: args})
	if err != nil {
		return nil, fmt.Errorf("look for the node's network: %w", err)
	}
	return found, nil
}

// makeNetwork makes a bridge on a subnet that nobody has. Others take theirs from
// the same engine meanwhile, so what it refuses is not asked for again. The name that it gives
// begins with name and is nobody else's: an engine takes one twice, and then finds neither.
func (d *Docker) createNetwork(ctx context.Context, name string, bits int, options network.CreateOptions) (string, error) {
	all, err := d.api.NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list networks: %w", err)
	}
	used := hostNetworks()
	for _, n := range all {
		used = append(used, subnets(n.IPAM)...)
	}
	options.Driver = "bridge"
	if options.Options == nil {
		options.Options = make(map[string]string)
	}
	bridge := d.newBridgeName()
	options.Options[bridgeOption] = bridge
	name += "-" + bridge
	for {
		subnet, err := d.nets.pool.take(bits, used)
		if err != nil {
			return "", fmt.Errorf("create network: %w", err)
		}
		options.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet.String()}}}
		_, err = d.api.NetworkCreate(d.cleanupContext(ctx), name, options) // see create
		switch {
		case err == nil:
			d.nets.add(name, []netip.Prefix{subnet})
			return name, ctx.Err()
		case strings.Contains(err.Error(), "overlap"):
			used = append(used, subnet)
		default:
			return "", fmt.Errorf("create network: %w", err)
		}
	}
}

func subnets(ipam network.IPAM) []netip.Prefix {
	var list []netip.Prefix
	for _, c := range ipam.Config {
		if p, err := netip.ParsePrefix(c.Subnet); err == nil {
			list = append(list, p)
		}
	}
	return list
}

func (n *networks) nodeNetwork() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.node
}

func (n *networks) setNodeNetwork(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.node = name
}

func (n *networks) add(name string, subnets []netip.Prefix) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range subnets {
		n.known[name] = s
	}
}

func (n *networks) remove(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.known, name)
}

// Networks asks the engine for the subnets of every narwhal's job containers on
// this machine, and has Local go by them from then on: those of jobs that an earlier
// narwhal has started are among them. It is called before anybody may connect.
func (d *Docker) Networks(ctx context.Context) ([]netip.Prefix, error) {
	d.nets.createMu.Lock() // what is made meanwhile would be forgotten
	defer d.nets.createMu.Unlock()
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("label", labelCluster))})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	known := make(map[string]netip.Prefix)
	for _, n := range found {
		for _, s := range subnets(n.IPAM) {
			known[n.Name] = s
		}
	}
	d.nets.mu.Lock()
	defer d.nets.mu.Unlock()
	d.nets.known = known
	return slices.Collect(maps.Values(known)), nil
}

// Local reports whether addr is that of a container of a job on this machine,
// as far as Start and Networks have learned: none has business with narwhal's own
// ports, which it reaches through its network's gateway all the same.
func (d *Docker) IsJobAddress(addr netip.Addr) bool {
	d.nets.mu.Lock()
	defer d.nets.mu.Unlock()
	addr = addr.Unmap()
	for _, subnet := range d.nets.known {
		if subnet.Contains(addr) && addr != subnet.Masked().Addr().Next() { // the machine's own, as its gateway
			return true
		}
	}
	return false
}

// RemoveNetwork removes what was made ahead and, where no container of the node's is left, also
// none that an adopting process would start, all that there is of the node in the engine: its
// network with what KeepOff did, and what a Sweep that was broken off has left of jobs. It is
// for a process that ends: nobody else would ever do it, and the next Start makes what it
// needs again. It goes on where ctx has ended, for as long as Leave has given.
func (d *Docker) RemoveNetwork(ctx context.Context) error {
	d.warm.closeAndWait()
	ctx = d.cleanupContext(ctx)
	remaining, err := d.api.ContainerList(ctx, container.ListOptions{All: true, Filters: d.nodeFilter()})
	if err != nil {
		return fmt.Errorf("remove network: %w", err)
	}
	if len(remaining) > 0 {
		d.log.Info("leave this node's network to the next start", "containers", len(remaining))
		return nil
	}
	none := func(fsm.AttemptRef) bool { return false }
	if err = d.ClearFirewall(ctx); d.nets.firewalled.Load() == nil {
		err = nil // there may be an earlier process's table, or no nftables at all
	}
	d.nets.setNodeNetwork("")
	return errors.Join(err, d.sweepNodeNetworks(ctx, nil), d.Sweep(ctx, none))
}

// sweepNodeNetworks removes the node's own bridges but the one that is in use and those that a
// container was made for.
func (d *Docker) sweepNodeNetworks(ctx context.Context, containers []container.Summary) error {
	d.nets.createMu.Lock()
	defer d.nets.createMu.Unlock()
	found, err := d.nodeNetworks(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range found {
		uses := func(c container.Summary) bool {
			return c.HostConfig.NetworkMode == n.Name || c.HostConfig.NetworkMode == n.ID
		}
		if n.Name != d.nets.nodeNetwork() && !slices.ContainsFunc(containers, uses) {
			errs = append(errs, d.dropNetwork(ctx, n))
		}
	}
	return errors.Join(errs...)
}

func (d *Docker) dropNetwork(ctx context.Context, n network.Summary) error {
	err := d.api.NetworkRemove(ctx, n.ID)
	if err != nil && d.hasStaleEndpoints(ctx, n.ID, err) {
		return fmt.Errorf("remove network: %w, but no container is on it: the engine has miscounted, and counts anew when it is restarted", err)
	}
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove network: %w", err)
	}
	d.nets.remove(n.Name)
	return nil
}

// miscounted reports whether the engine keeps a network for containers that it has not
// (moby/moby#42119). No call of its API mends that.
func (d *Docker) hasStaleEndpoints(ctx context.Context, id string, refusal error) bool {
	if !strings.Contains(refusal.Error(), "has active endpoints") {
		return false
	}
	seen, err := d.api.NetworkInspect(ctx, id, network.InspectOptions{})
	return err == nil && len(seen.Containers) == 0
}

// sweepNetworks removes the networks of attempts that keep doesn't name.
func (d *Docker) sweepNetworks(ctx context.Context, args filters.Args, keep func(map[string]string) bool) error {
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: args})
	if err != nil {
		return fmt.Errorf("sweep networks: %w", err)
	}
	var errs []error
	for _, n := range found {
		if n.Labels[labelRole] != roleNode && !keep(n.Labels) {
			errs = append(errs, d.dropNetwork(ctx, n))
		}
	}
	return errors.Join(errs...)
}
