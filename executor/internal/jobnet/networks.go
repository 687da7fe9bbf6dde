// Package jobnet creates the bridge networks of a node's jobs, and the firewall that blocks jobs from narwhal's ports.
// Jobs without services share one network, on which they cannot reach each other. Each job with services gets its own.
//
// Invariant: a new network overlaps no network of the engine and no route of the host. The name of its bridge starts
// with the node's prefix, so the firewall covers it from the start.
//
// Start reading at Networks, then Firewall.
package jobnet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
)

// ErrStaleEndpoints is returned for a network that the engine refuses to remove, because it counts endpoints that no
// longer exist (moby/moby#42119). Old engines miscount when containers on one network start or exit at the same time.
// No API call can correct the count.
var ErrStaleEndpoints = errors.New("no container is on it; restart the engine to reset its endpoint count")

// Config configures Networks.
type Config struct {
	API   *client.Client
	Scope label.Scope
	Pool  netip.Prefix // must pass CheckPool
	// Detach returns the context for a request that must continue after ctx ends.
	Detach func(ctx context.Context) context.Context
}

// Networks tracks a node's bridge networks.
type Networks struct {
	cfg Config

	createMu sync.Mutex // held while a subnet is chosen and its network is created
	pool     *subnetPool

	mu     sync.Mutex
	known  map[string]netip.Prefix // subnets of all narwhal networks in the engine, by name
	shared string                  // name of the shared network; empty until it is first needed
}

// New returns a node's Networks. It does not contact the engine.
func New(cfg Config) *Networks {
	return &Networks{cfg: cfg, pool: newSubnetPool(cfg.Pool, string(cfg.Scope.Node)), known: make(map[string]netip.Prefix)}
}

// Create creates an attempt's own network with room for a number of containers. It returns the network's name, which
// starts with prefix.
func (n *Networks) Create(ctx context.Context, prefix string, containers int, labels map[string]string) (string, error) {
	bits := jobBits
	for 1<<(32-bits)-3 < containers { // three addresses are reserved: network, broadcast and gateway
		bits--
	}
	n.createMu.Lock()
	defer n.createMu.Unlock()
	return n.create(ctx, prefix, bits, client.NetworkCreateOptions{Labels: labels})
}

// EnsureShared returns the name of the network that jobs without services share, and creates it if necessary.
func (n *Networks) EnsureShared(ctx context.Context) (string, error) {
	n.createMu.Lock()
	defer n.createMu.Unlock()
	found, err := n.listShared(ctx)
	if err != nil {
		return "", err
	}
	names := make(map[string]int)
	for _, nw := range found {
		names[nw.Name]++
	}
	// Networks with duplicate names, which an older narwhal could create, are unusable.
	found = slices.DeleteFunc(found, func(nw network.Summary) bool { return names[nw.Name] > 1 })
	name := n.Shared()
	switch {
	case names[name] == 1:
	case len(found) > 0:
		name = found[0].Name
		n.add(name, subnets(found[0].IPAM))
	default:
		name, err = n.create(ctx, "narwhal-"+string(n.cfg.Scope.Node), nodeBits, client.NetworkCreateOptions{
			Options: map[string]string{"com.docker.network.bridge.enable_icc": "false"},
			Labels:  n.cfg.Scope.Labels(label.RoleNode),
		})
		if err != nil {
			return "", err
		}
	}
	n.setShared(name)
	return name, nil
}

// listShared lists the node's shared networks. Only one is in use, but the engine may have finished creating
// another for a narwhal that was killed.
func (n *Networks) listShared(ctx context.Context) ([]network.Summary, error) {
	found, err := n.cfg.API.NetworkList(ctx, client.NetworkListOptions{Filters: n.cfg.Scope.RoleFilter(label.RoleNode)})
	if err != nil {
		return nil, fmt.Errorf("list the node's networks: %w", err)
	}
	return found.Items, nil
}

// create creates a bridge network on a free subnet. Other programs allocate from the same engine, so if the
// engine rejects a subnet as overlapping, it tries the next one. The returned name is name plus a unique suffix:
// engines allow duplicate names, but then cannot resolve them.
func (n *Networks) create(ctx context.Context, name string, bits int, options client.NetworkCreateOptions) (string, error) {
	all, err := n.cfg.API.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return "", fmt.Errorf("list networks: %w", err)
	}
	used := hostNetworks()
	for _, nw := range all.Items {
		used = append(used, subnets(nw.IPAM)...)
	}
	options.Driver = "bridge"
	if options.Options == nil {
		options.Options = make(map[string]string)
	}
	bridge := newBridgeName(n.cfg.Scope.Node)
	options.Options[bridgeOption] = bridge
	name += "-" + bridge
	for {
		subnet, err := n.pool.allocate(bits, used)
		if err != nil {
			return "", fmt.Errorf("create network: %w", err)
		}
		options.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}
		// Do not cancel the request. The engine would create the network anyway, possibly after the cleanup has looked
		// for it.
		_, err = n.cfg.API.NetworkCreate(n.cfg.Detach(ctx), name, options)
		switch {
		case err == nil:
			n.add(name, []netip.Prefix{subnet})
			return name, ctx.Err()
		case strings.Contains(err.Error(), "overlap"), strings.Contains(err.Error(), "is already used"): // Docker, Podman
			used = append(used, subnet)
		default:
			return "", fmt.Errorf("create network: %w", err)
		}
	}
}

func subnets(ipam network.IPAM) []netip.Prefix {
	var list []netip.Prefix
	for _, c := range ipam.Config {
		if c.Subnet.IsValid() {
			list = append(list, c.Subnet)
		}
	}
	return list
}

// Shared returns the name of the shared network, or "" if it has not been chosen yet.
func (n *Networks) Shared() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.shared
}

func (n *Networks) setShared(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shared = name
}

func (n *Networks) add(name string, subnets []netip.Prefix) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range subnets {
		n.known[name] = s
	}
}

// Gateway returns the host's address in one of the networks.
func (n *Networks) Gateway(name string) (netip.Addr, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	subnet, ok := n.known[name]
	return subnet.Masked().Addr().Next(), ok
}

func (n *Networks) forget(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.known, name)
}

// Refresh queries the engine for the job subnets of all narwhal nodes on this host, including those of jobs that an
// earlier process started.
func (n *Networks) Refresh(ctx context.Context) ([]netip.Prefix, error) {
	n.createMu.Lock() // otherwise a network created meanwhile would be lost
	defer n.createMu.Unlock()
	anyNode := make(client.Filters).Add("label", label.Cluster)
	found, err := n.cfg.API.NetworkList(ctx, client.NetworkListOptions{Filters: anyNode})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	known := make(map[string]netip.Prefix)
	for _, nw := range found.Items {
		for _, s := range subnets(nw.IPAM) {
			known[nw.Name] = s
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.known = known
	return slices.Collect(maps.Values(known)), nil
}

// IsJobAddress reports whether addr belongs to a job container on this host. It covers the networks that the last
// Refresh found, and those that this process has created since.
func (n *Networks) IsJobAddress(addr netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	addr = addr.Unmap()
	for _, subnet := range n.known {
		// The first address is the gateway, which belongs to the host.
		if subnet.Contains(addr) && addr != subnet.Masked().Addr().Next() {
			return true
		}
	}
	return false
}

// RemoveShared removes all of the node's shared networks. The next EnsureShared creates a new one.
func (n *Networks) RemoveShared(ctx context.Context) error {
	n.setShared("")
	return n.SweepShared(ctx, nil)
}

// SweepShared removes the node's shared networks, except the current one and those that a container is
// configured to use.
func (n *Networks) SweepShared(ctx context.Context, containers []container.Summary) error {
	n.createMu.Lock()
	defer n.createMu.Unlock()
	found, err := n.listShared(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, nw := range found {
		uses := func(c container.Summary) bool {
			return c.HostConfig.NetworkMode == nw.Name || c.HostConfig.NetworkMode == nw.ID
		}
		if nw.Name != n.Shared() && !slices.ContainsFunc(containers, uses) {
			errs = append(errs, n.Remove(ctx, nw))
		}
	}
	return errors.Join(errs...)
}

// Remove removes a network. It succeeds if the network no longer exists.
func (n *Networks) Remove(ctx context.Context, nw network.Summary) error {
	_, err := n.cfg.API.NetworkRemove(ctx, nw.ID, client.NetworkRemoveOptions{})
	if err != nil && n.hasStaleEndpoints(ctx, nw.ID, err) {
		return fmt.Errorf("remove network: %s, but %w", err.Error(), ErrStaleEndpoints)
	}
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("remove network: %w", err)
	}
	n.forget(nw.Name)
	return nil
}

// hasStaleEndpoints reports whether removeErr has the cause that ErrStaleEndpoints describes.
func (n *Networks) hasStaleEndpoints(ctx context.Context, id string, removeErr error) bool {
	if !strings.Contains(removeErr.Error(), "has active endpoints") {
		return false
	}
	inspected, err := n.cfg.API.NetworkInspect(ctx, id, client.NetworkInspectOptions{})
	return err == nil && len(inspected.Network.Containers) == 0
}

// Sweep removes the attempts' networks that match args, except those for which keep returns true.
func (n *Networks) Sweep(ctx context.Context, args client.Filters, keep func(map[string]string) bool) error {
	found, err := n.cfg.API.NetworkList(ctx, client.NetworkListOptions{Filters: args})
	if err != nil {
		return fmt.Errorf("sweep networks: %w", err)
	}
	var errs []error
	for _, nw := range found.Items {
		if nw.Labels[label.Role] != label.RoleNode && !keep(nw.Labels) {
			errs = append(errs, n.Remove(ctx, nw))
		}
	}
	return errors.Join(errs...)
}

// DisconnectAll disconnects the remaining containers from a network, such as the services of the job that created it.
func (n *Networks) DisconnectAll(ctx context.Context, id string) error {
	found, err := n.cfg.API.NetworkInspect(ctx, id, client.NetworkInspectOptions{})
	errs := []error{err}
	for c := range found.Network.Containers {
		_, err := n.cfg.API.NetworkDisconnect(ctx, id, client.NetworkDisconnectOptions{
			Container: c,
			Force:     true,
		})
		errs = append(errs, err)
	}
	return errors.Join(slices.DeleteFunc(errs, errdefs.IsNotFound)...)
}
