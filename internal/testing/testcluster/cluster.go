// Package testcluster runs clusters of real narwhal processes for the end-to-end tests, the benchmarks and the demo.
// It builds on package localcluster and adds fault injection: packet loss and delay, clock skew, and disks that
// stall, fill up or lose unsynced writes.
//
// Invariant: when Close returns, every node process and every step that a node left running has been killed.
//
// Start reading at Start.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/localcluster"
)

// Options describes a cluster.
type Options struct {
	Binary   string   // path of the narwhal binary
	Dir      string   // holds the data directories and logs; Close removes it
	Nodes    int      // number of nodes; default 3
	Executor string   // default "process"
	Args     []string // extra flags for every node
	Env      []string // extra environment for every node, as KEY=VALUE
	Keep     bool     // the nodes outlive this process, and Close does nothing
	Protocol string   // git protocols to allow besides https and ssh; default "file"
	Network  *Network // if nil, the nodes listen on loopback
	Host     string   // address shared by all nodes; if empty, each node gets one from Loopback

	// ApplyDelay delays each committed entry on followers, by a time between ApplyDelay and twice ApplyDelay.
	// Leaders are not delayed. If ApplyDelay is 0, Start reads it from the environment variable
	// NARWHAL_TEST_APPLY_DELAY, such as "300ms".
	ApplyDelay time.Duration

	// HistoryWindow is the number of finished builds that stay in the state. If it is 0, the nodes use their default.
	HistoryWindow int

	// DrainedLeads keeps a drained leader from handing over, so that a test can steer a job to a follower.
	DrainedLeads bool

	// Clocks holds the initial clock offset of each node. Binary must come from BuildWithClock.
	Clocks []time.Duration

	// Engines, if not nil, holds the Docker engine of each node.
	Engines []*Engine

	// Disks gives each node its own Disk and its own boot ID, which Crash changes. It requires root.
	Disks bool
}

// applyDelayVariable names the environment variable that sets Options.ApplyDelay in a test process. Start also uses
// it to pass the delay to the nodes.
const applyDelayVariable = "NARWHAL_TEST_APPLY_DELAY"

// Cluster is a set of narwhal processes with fault injection.
type Cluster struct {
	Nodes []*Node // in the same order as local.Nodes

	opts   Options
	local  *localcluster.Cluster
	queues []*queue // packet queues, while Delay is in effect

	mu      sync.Mutex
	workers []*Worker
}

// Build compiles narwhal from the module in the given directory, and writes the binary to out.
func Build(ctx context.Context, module, out string) error {
	return build(ctx, module, out)
}

func build(ctx context.Context, module, out string, flags ...string) error {
	args := slices.Concat([]string{"build", "-buildvcs=false", "-tags", "disable_grpc_modules", "-o", out}, flags,
		[]string{"./cmd/narwhal"})
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Env = module, append(os.Environ(), "CGO_ENABLED=0")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build narwhal: %w\n%s", err, text)
	}
	return nil
}

// Start starts a cluster and waits until it is ready.
func Start(ctx context.Context, opts Options) (*Cluster, error) {
	if text := os.Getenv(applyDelayVariable); text != "" && opts.ApplyDelay == 0 {
		var err error
		if opts.ApplyDelay, err = time.ParseDuration(text); err != nil {
			return nil, fmt.Errorf("%s: %w", applyDelayVariable, err)
		}
	}
	env := slices.Clone(opts.Env)
	if opts.ApplyDelay > 0 {
		env = append(env, applyDelayVariable+"="+opts.ApplyDelay.String())
	}
	if opts.DrainedLeads {
		env = append(env, "NARWHAL_TEST_DRAINED_LEADS=1")
	}
	if opts.HistoryWindow > 0 {
		env = append(env, fmt.Sprint("NARWHAL_TEST_HISTORY_WINDOW=", opts.HistoryWindow))
	}
	c := &Cluster{opts: opts, local: localcluster.New(localcluster.Config{
		Binary: opts.Binary, Dir: opts.Dir, Nodes: opts.Nodes, Executor: opts.Executor, Args: opts.Args, Env: env,
		Keep: opts.Keep, Protocol: opts.Protocol, Network: opts.Network, Host: opts.Host,
	})}
	for _, n := range c.local.Nodes {
		c.Nodes = append(c.Nodes, &Node{Node: n})
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	if c.opts.Disks {
		for _, n := range c.Nodes {
			if err := n.attachDisk(); err != nil {
				return err
			}
		}
	}
	for i, engine := range c.opts.Engines {
		c.Nodes[i].Args = append(c.Nodes[i].Args, "--docker-socket", engine.Socket())
	}
	for i, offset := range c.opts.Clocks {
		if err := c.Nodes[i].attachClock(c.opts.Binary, offset); err != nil {
			return err
		}
	}
	return c.local.Start(ctx)
}

// Add starts another node with the given flags and joins it to the cluster.
func (c *Cluster) Add(ctx context.Context, args ...string) (*Node, error) {
	n := c.NewNode(args...)
	n.Join = c.Nodes[0].Node
	return n, n.Start(ctx)
}

// NewNode adds a node with the given flags, but does not start it. The node joins a cluster only if its flags say
// so.
func (c *Cluster) NewNode(args ...string) *Node {
	n := &Node{Node: c.local.NewNode(args...)}
	c.Nodes = append(c.Nodes, n)
	return n
}

// WaitReady waits until the running nodes have one leader and the expected number of voters, and accept jobs.
func (c *Cluster) WaitReady(ctx context.Context) error { return c.local.WaitReady(ctx) }

// Supervise restarts each node whenever it exits, like a service manager, until ctx is done.
func (c *Cluster) Supervise(ctx context.Context) error { return c.local.Supervise(ctx) }

// Client returns an API client that uses all running nodes.
func (c *Cluster) Client() (*client.Client, error) { return c.local.Client() }

// WriteLogs writes the log of every node and worker to w.
func (c *Cluster) WriteLogs(w io.Writer) {
	c.local.WriteLogs(w)
	for _, worker := range c.Workers() {
		fmt.Fprintf(w, "--- %s (%s)\n%s\n", worker.Name, worker.ID, worker.Log())
	}
}

// Leader returns the running node that the API reports as the leader.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	leader, err := c.local.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return c.Nodes[slices.Index(c.local.Nodes, leader)], nil
}

// Close terminates every node and worker, and removes their files, unless Options.Keep is set.
func (c *Cluster) Close() error {
	if c.opts.Keep {
		return nil
	}
	errs := []error{c.closeQueues(), c.endWorkers(), c.local.Shutdown()}
	for _, n := range c.Nodes {
		if n.Disk != nil {
			errs = append(errs, n.Disk.Close())
		}
	}
	return errors.Join(append(errs, os.RemoveAll(c.opts.Dir))...)
}
