package executor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/jobnet"
	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
)

// DefaultPool is the default address range for job networks.
var DefaultPool = netip.MustParsePrefix("10.213.0.0/16")

// CheckPool returns an error if p cannot be used as the address range for job networks.
func CheckPool(p netip.Prefix) error { return jobnet.CheckPool(p) }

// network returns the name of the network for the attempt's containers, and creates it if necessary.
func (d *Docker) network(ctx context.Context, t Task) (string, error) {
	if len(t.Work.Spec.Services) == 0 {
		return d.nets.EnsureShared(ctx)
	}
	containers := len(t.Work.Spec.Services) + len(stepContainerNames(t)) + 1
	return d.nets.Create(ctx, d.containerName(t), containers, labels(t, label.RoleNetwork, ""))
}

// Networks queries the engine for the job subnets of all narwhal nodes on this host, including those of jobs that an
// earlier process started. IsJobAddress uses the result from then on. Call it before the node accepts connections.
func (d *Docker) Networks(ctx context.Context) ([]netip.Prefix, error) { return d.nets.Refresh(ctx) }

// IsJobAddress reports whether addr belongs to a job container on this host, according to Start and the last call of
// Networks. Jobs must not use narwhal's own ports, but can reach them through their network's gateway.
func (d *Docker) IsJobAddress(addr netip.Addr) bool { return d.nets.IsJobAddress(addr) }

// RemoveNetwork is called when the process exits. It removes the idle containers. If the node then has no
// containers, not even unstarted ones that a later process could adopt, it also removes the node's shared network,
// its firewall rules, and any leftovers of an interrupted Sweep. Nothing else would remove them, and the next Start
// recreates what it needs. RemoveNetwork continues after ctx ends, until the timeout of BeginShutdown.
func (d *Docker) RemoveNetwork(ctx context.Context) error {
	d.closePools()
	ctx = d.cleanupContext(ctx)
	remaining, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: d.scope.Filter()})
	if err != nil {
		return fmt.Errorf("remove network: %w", err)
	}
	if len(remaining.Items) > 0 {
		d.log.Info("containers still exist; leaving the node's network to the next start", "containers", len(remaining.Items))
		return nil
	}
	none := func(fsm.AttemptRef) bool { return false }
	if err = d.ClearFirewall(ctx); !d.firewall.WasSet() {
		err = nil // this process created no table, and nft may not be installed
	}
	return errors.Join(err, d.nets.RemoveShared(ctx), d.Sweep(ctx, none))
}

// SetFirewall rejects connections from this node's jobs to exactly the given addresses. The rules stay in effect
// until the next call, or until RemoveNetwork finds no job containers.
func (d *Docker) SetFirewall(ctx context.Context, tcp, udp []netip.AddrPort) error {
	return d.firewall.Set(ctx, tcp, udp)
}

// ClearFirewall removes the rules of SetFirewall, including those from an earlier narwhal process.
func (d *Docker) ClearFirewall(ctx context.Context) error { return d.firewall.Clear(ctx) }

// CheckFirewall returns an error if SetFirewall would not work on this host. It leaves no rules behind.
func CheckFirewall(ctx context.Context, e Engine) error { return jobnet.CheckFirewall(ctx, e.Rootless) }
