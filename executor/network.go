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

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
)

// networks tracks this node's bridge networks. Jobs without services share one network, on which they cannot reach
// each other. Each job with services gets its own network.
type networks struct {
	createMu sync.Mutex // held while a subnet is chosen and its network is created
	pool     *subnetPool

	mu    sync.Mutex
	known map[string]netip.Prefix // subnets of all narwhal networks in the engine, by name
	node  string                  // name of the shared network; empty until it is first needed

	firewallBridges atomic.Pointer[[]string] // the bridges in the last SetFirewall; nil if there was none
	firewallMu      sync.Mutex               // held while the nftables table is written or removed
}

// network returns the name of the network for the attempt's containers, and creates it if necessary.
func (d *Docker) network(ctx context.Context, t Task) (string, error) {
	if len(t.Work.Spec.Services) == 0 {
		return d.nodeNetwork(ctx)
	}
	bits := jobBits
	// Three addresses are reserved: network, broadcast and gateway.
	for want := len(t.Work.Spec.Services) + len(stepContainerNames(t)) + 1; 1<<(32-bits)-3 < want; {
		bits--
	}
	d.nets.createMu.Lock()
	defer d.nets.createMu.Unlock()
	return d.createNetwork(ctx, d.containerName(t), bits, network.CreateOptions{Labels: labels(t, label.RoleNetwork, "")})
}

// nodeNetwork returns the name of the network that jobs without services share, and creates it if necessary.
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
	// Networks with duplicate names, which an older narwhal could create, are unusable.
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
			Labels:  d.scope.Labels(label.RoleNode),
		})
		if err != nil {
			return "", err
		}
	}
	d.nets.setNodeNetwork(name)
	return name, nil
}

// nodeNetworks lists the node's shared networks. Only one is in use, but the engine may have finished creating
// another for a narwhal that was killed.
func (d *Docker) nodeNetworks(ctx context.Context) ([]network.Summary, error) {
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: d.scope.RoleFilter(label.RoleNode)})
	if err != nil {
		return nil, fmt.Errorf("list the node's networks: %w", err)
	}
	return found, nil
}

// createNetwork creates a bridge network on a free subnet. Other programs allocate from the same engine, so if the
// engine rejects a subnet as overlapping, it tries the next one. The returned name is name plus a unique suffix:
// engines allow duplicate names, but then cannot resolve them.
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
		subnet, err := d.nets.pool.allocate(bits, used)
		if err != nil {
			return "", fmt.Errorf("create network: %w", err)
		}
		options.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet.String()}}}
		_, err = d.api.NetworkCreate(d.cleanupContext(ctx), name, options) // see Docker.create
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

// gateway returns the host's address in one of the networks.
func (n *networks) gateway(name string) (netip.Addr, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	subnet, ok := n.known[name]
	return subnet.Masked().Addr().Next(), ok
}

func (n *networks) remove(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.known, name)
}

// Networks queries the engine for the job subnets of all narwhal nodes on this host, including those of jobs that an
// earlier process started. IsJobAddress uses the result from then on. Call it before the node accepts connections.
func (d *Docker) Networks(ctx context.Context) ([]netip.Prefix, error) {
	d.nets.createMu.Lock() // otherwise a network created meanwhile would be lost
	defer d.nets.createMu.Unlock()
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("label", label.Cluster))})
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

// IsJobAddress reports whether addr belongs to a job container on this host, according to Start and the last call of
// Networks. Jobs must not use narwhal's own ports, but can reach them through their network's gateway.
func (d *Docker) IsJobAddress(addr netip.Addr) bool {
	d.nets.mu.Lock()
	defer d.nets.mu.Unlock()
	addr = addr.Unmap()
	for _, subnet := range d.nets.known {
		// The first address is the gateway, which belongs to the host.
		if subnet.Contains(addr) && addr != subnet.Masked().Addr().Next() {
			return true
		}
	}
	return false
}

// RemoveNetwork is called when the process exits. It removes the warm containers. If the node then has no
// containers, not even unstarted ones that a later process could adopt, it also removes the node's shared network,
// its firewall rules, and any leftovers of an interrupted Sweep. Nothing else would remove them, and the next Start
// recreates what it needs. RemoveNetwork continues after ctx ends, until the timeout of BeginShutdown.
func (d *Docker) RemoveNetwork(ctx context.Context) error {
	d.warm.closeAndWait()
	ctx = d.cleanupContext(ctx)
	remaining, err := d.api.ContainerList(ctx, container.ListOptions{All: true, Filters: d.scope.Filter()})
	if err != nil {
		return fmt.Errorf("remove network: %w", err)
	}
	if len(remaining) > 0 {
		d.log.Info("containers still exist; leaving the node's network to the next start", "containers", len(remaining))
		return nil
	}
	none := func(fsm.AttemptRef) bool { return false }
	if err = d.ClearFirewall(ctx); d.nets.firewallBridges.Load() == nil {
		err = nil // this process created no table, and nft may not be installed
	}
	d.nets.setNodeNetwork("")
	return errors.Join(err, d.sweepNodeNetworks(ctx, nil), d.Sweep(ctx, none))
}

// sweepNodeNetworks removes the node's shared networks, except the current one and those that a container is
// configured to use.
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
		return fmt.Errorf("remove network: %w, but no container is on it; restart the engine to reset its endpoint count", err)
	}
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove network: %w", err)
	}
	d.nets.remove(n.Name)
	return nil
}

// hasStaleEndpoints reports whether the engine refuses to remove a network because it counts endpoints that no
// longer exist (moby/moby#42119). No API call can fix that.
func (d *Docker) hasStaleEndpoints(ctx context.Context, id string, removeErr error) bool {
	if !strings.Contains(removeErr.Error(), "has active endpoints") {
		return false
	}
	inspected, err := d.api.NetworkInspect(ctx, id, network.InspectOptions{})
	return err == nil && len(inspected.Containers) == 0
}

// sweepNetworks removes the attempts' networks that match args, except those for which keep returns true.
func (d *Docker) sweepNetworks(ctx context.Context, args filters.Args, keep func(map[string]string) bool) error {
	found, err := d.api.NetworkList(ctx, network.ListOptions{Filters: args})
	if err != nil {
		return fmt.Errorf("sweep networks: %w", err)
	}
	var errs []error
	for _, n := range found {
		if n.Labels[label.Role] != label.RoleNode && !keep(n.Labels) {
			errs = append(errs, d.dropNetwork(ctx, n))
		}
	}
	return errors.Join(errs...)
}
