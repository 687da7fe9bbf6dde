// Package localcluster runs a cluster of narwhal processes on this host, for "narwhal drill --local" and as the base
// of the test clusters. Each node has its own data directory, and either its own loopback address or its own namespace
// in a Network. The package uses only the binary's public interface: its flags, its API and the files that a node
// writes for the CLI.
//
// Invariant: when Close returns, every node process and every step that a node left running has been killed.
//
// Start reading at Start.
package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// Config describes a cluster.
type Config struct {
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
}

// Cluster is a set of narwhal processes on this host.
type Cluster struct {
	Nodes []*Node

	config Config
}

// New returns a cluster whose nodes have not been started.
func New(config Config) *Cluster {
	config.Nodes = cmp.Or(config.Nodes, 3)
	config.Executor = cmp.Or(config.Executor, "process")
	config.Protocol = cmp.Or(config.Protocol, "file")
	c := &Cluster{config: config}
	for range config.Nodes {
		c.NewNode()
	}
	return c
}

// NewNode adds a node with the given flags, but does not start it. The node joins a cluster only if its flags or its
// Join field say so.
func (c *Cluster) NewNode(args ...string) *Node {
	name := fmt.Sprintf("n%d", len(c.Nodes)+1)
	n := &Node{
		Name: name, Dir: filepath.Join(c.config.Dir, name), Host: cmp.Or(c.config.Host, Loopback()), Args: args,
		config: &c.config,
	}
	if network := c.config.Network; network != nil {
		n.Namespace = network.namespaces[len(c.Nodes)]
		n.Host = n.Namespace.Addr
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// NewWorker returns a process of "narwhal worker" with the given flags, but does not start it. It is not one of c.Nodes,
// and has no API. The caller must end it.
func (c *Cluster) NewWorker(name string, args ...string) *Node {
	return &Node{Name: name, Dir: filepath.Join(c.config.Dir, name), Args: args, config: &c.config, worker: true}
}

// Start bootstraps the first node, joins the others to it and waits until the cluster is ready. The caller must call
// Close even if Start fails.
func (c *Cluster) Start(ctx context.Context) error {
	first := c.Nodes[0]
	if err := first.Start(ctx); err != nil {
		return err
	}
	for _, n := range c.Nodes[1:] {
		n.Join = first
		if err := n.Start(ctx); err != nil {
			return err
		}
	}
	return c.WaitReady(ctx)
}

// Voters returns the number of voters in a cluster of n nodes.
func Voters(n int) int {
	switch {
	case n <= 2:
		return 1
	case n <= 6:
		return 3
	default:
		return 5
	}
}

// WaitReady waits until the running nodes have one leader and the expected number of voters, and all of them accept
// jobs except those started with --voter-only.
func (c *Cluster) WaitReady(ctx context.Context) error {
	running, voterOnly := 0, 0
	for _, n := range c.Nodes {
		if n.Running() {
			running++
		}
		if n.Running() && slices.Contains(n.Args, "--voter-only") {
			voterOnly++
		}
	}
	return Await(ctx, "the cluster to be ready", func(ctx context.Context) (bool, error) {
		api, err := c.Client()
		if err != nil {
			return false, err
		}
		nodes, err := api.Nodes(ctx)
		if err != nil {
			return false, err
		}
		voters, workers, leaders := 0, 0, 0
		for _, n := range nodes {
			if n.Role == "voter" && n.Alive {
				voters++
			}
			if n.Alive && n.Executor != "" {
				workers++
			}
			if n.Leader {
				leaders++
			}
		}
		if voters < Voters(running) || workers < running-voterOnly || leaders != 1 {
			return false, fmt.Errorf("%d voters, %d nodes that accept jobs, %d leaders", voters, workers, leaders)
		}
		return true, nil
	})
}

// Client returns an API client that uses all running nodes.
func (c *Cluster) Client() (*client.Client, error) {
	var addrs []string
	token, dir := "", ""
	for _, n := range c.Nodes {
		if n.Running() && n.API != "" {
			addrs = append(addrs, n.API)
			token, dir = n.Token, n.Dir
		}
	}
	return client.New(client.Config{Addrs: addrs, Token: token, Transport: Transport(dir)})
}

// Leader returns the running node that the API reports as the leader.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	api, err := c.Client()
	if err != nil {
		return nil, err
	}
	members, err := api.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		if n := c.NodeByID(m.ID); m.Leader && n != nil && n.Running() {
			return n, nil
		}
	}
	return nil, errors.New("the cluster has no leader")
}

// NodeByID returns the node with the given ID, or nil if there is none.
func (c *Cluster) NodeByID(id fsm.NodeID) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Shutdown terminates every node and its steps. It leaves their files in place.
func (c *Cluster) Shutdown() error {
	var errs []error
	for _, n := range c.Nodes {
		if c.config.Executor == "docker" { // only a graceful stop removes the node's Docker network
			errs = append(errs, n.Stop())
		}
		errs = append(errs, n.Crash())
	}
	return errors.Join(errs...)
}

// Close shuts the cluster down and removes its directory, unless Config.Keep is set.
func (c *Cluster) Close() error {
	if c.config.Keep {
		return nil
	}
	return errors.Join(c.Shutdown(), os.RemoveAll(c.config.Dir))
}

// WriteLogs writes the log of every node to w.
func (c *Cluster) WriteLogs(w io.Writer) {
	for _, n := range c.Nodes {
		data, err := os.ReadFile(n.logPath())
		fmt.Fprintf(w, "--- %s (%v)\n%s\n", n.Name, err, data)
	}
}
