//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
)

// localDrill describes the temporary cluster of `narwhal drill --local`.
type localDrill struct {
	nodes    int
	executor string
}

func (l localDrill) validate() error {
	if l.nodes < 3 || l.nodes > 9 {
		return exit.Misuse("--local %d: want 3 to 9 nodes; a smaller cluster cannot tolerate the loss of its leader", l.nodes)
	}
	if !slices.Contains([]string{"docker", "process"}, l.executor) {
		return exit.Misuse("--executor %q: want docker or process", l.executor)
	}
	return nil
}

// drillLocal starts a temporary cluster with this binary, runs the drill and removes the cluster. If the drill
// fails, it saves the nodes' logs.
func (r *remote) drillLocal(ctx context.Context, f drillFlags) (err error) {
	if err := f.local.validate(); err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the narwhal binary: %w", err)
	}
	dir, err := os.MkdirTemp("", "narwhal-drill-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	config := localcluster.Config{
		Binary: binary, Dir: filepath.Join(dir, "nodes"), Nodes: f.local.nodes, Executor: f.local.executor, Args: []string{"--allow-drill"},
	}
	if f.partition {
		if os.Geteuid() != 0 {
			return exit.Misuse("--partition requires root, to create a network namespace for each node")
		}
		if config.Network, err = localcluster.NewNetwork(ctx, f.local.nodes); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, config.Network.Close()) }()
		f.drill.Partitions = 1
	}
	r.infof("starting %d nodes on this host", f.local.nodes)
	c := localcluster.New(config)
	if err := c.Start(ctx); err != nil {
		return errors.Join(err, c.Close())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.saveNodeLogs(c))
		}
		err = errors.Join(err, c.Close())
	}()
	superviseCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var supervisor errgroup.Group
	supervisor.Go(func() error { return c.Supervise(superviseCtx) })
	defer func() { stop(); err = errors.Join(err, supervisor.Wait()) }()

	if f.drill.Client, err = c.Client(); err != nil {
		return err
	}
	f.drill.Token, f.drill.Network = c.Nodes[0].Token, localNetwork{c}
	return r.drill(ctx, f.drill)
}

func (r *remote) saveNodeLogs(c *localcluster.Cluster) error {
	file, err := os.CreateTemp("", "narwhal-drill-*.log")
	if err != nil {
		return err
	}
	c.WriteLogs(file)
	r.infof("saved the node logs to %s", file.Name())
	return file.Close()
}

// localNetwork implements drill.Network for a local cluster.
type localNetwork struct{ cluster *localcluster.Cluster }

func (ln localNetwork) Isolate(ctx context.Context, id fsm.NodeID) error {
	for _, n := range ln.cluster.Nodes {
		if n.ID == id {
			return ln.cluster.Isolate(ctx, n)
		}
	}
	return fmt.Errorf("isolate node %s: not a node of the local cluster", id)
}

func (ln localNetwork) Heal(ctx context.Context) error { return ln.cluster.Heal(ctx) }
