package executor

// This file removes what a node has left on the engine before its data directory was emptied. The new node has another
// ID, so nothing else would stop those jobs and their services.

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// sweepPreviousNodes removes the resources of the cluster's nodes that have used this data directory. Only one process
// can use a directory, so those nodes are gone.
func (d *Docker) sweepPreviousNodes(ctx context.Context) error {
	if d.cfg.Dir == "" || d.cfg.Standalone {
		return nil
	}

	inCluster := make(client.Filters).Add("label", label.Cluster+"="+d.cfg.Cluster)
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: inCluster})
	if err != nil {
		return fmt.Errorf("list the containers of previous nodes: %w", err)
	}

	previous := make(map[fsm.NodeID]bool)
	for _, c := range found.Items {
		if id := fsm.NodeID(c.Labels[label.Node]); id != d.cfg.Node && slices.ContainsFunc(c.Mounts, d.isInDataDir) {
			previous[id] = true
		}
	}

	var errs []error
	for id := range previous {
		errs = append(errs, d.removeNode(ctx, id))
	}
	return errors.Join(errs...)
}

// isInDataDir reports whether m is the supervisor's socket directory of an attempt or a warm container, such as
// DIR/attempts/NAME/sockets. A job cannot choose that mount, and another node's DIR may be inside this one.
func (d *Docker) isInDataDir(m container.MountPoint) bool {
	dataDir := filepath.Dir(filepath.Dir(filepath.Dir(m.Source)))
	return m.Destination == filepath.Join(containerJobDir, supervise.SocketsDir) && dataDir == filepath.Clean(d.cfg.Dir)
}

// removeNode removes the containers, networks, volumes, cgroups and firewall rules of another node.
func (d *Docker) removeNode(ctx context.Context, id fsm.NodeID) (err error) {
	d.log.Info("removing the containers of a node that used this data directory before", "previous_node", id)
	previous, err := NewDocker(DockerConfig{
		Host: d.cfg.Host, Binary: d.cfg.Binary, Cluster: d.cfg.Cluster, Node: id, ServicePool: d.cfg.ServicePool,
	}, d.log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, previous.Close()) }()

	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: previous.scope.Filter()})
	if err == nil {
		err = d.removeAll(ctx, found.Items)
	}
	if err == nil {
		err = previous.RemoveNetwork(ctx)
	}
	if err != nil {
		return fmt.Errorf("remove the resources of node %s: %w", id, err)
	}
	return nil
}
