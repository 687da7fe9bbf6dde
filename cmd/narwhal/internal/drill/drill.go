// Package drill tests failover on a running cluster. It starts many small builds, kills or partitions nodes, and
// reports how long scheduling paused, how soon the jobs of a dead node restarted elsewhere, and whether any build
// was lost, duplicated or interrupted. It uses only the cluster's API.
//
// Invariant: builds are checked against the replicated state after they have finished, not against observations made
// during the fault.
//
// Start reading at Run.
package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// Config describes a drill and the cluster to run it on.
type Config struct {
	Client *client.Client // may use any node
	Token  string         // API token, for requests to individual nodes
	// Transport is for requests to individual nodes; nil for the default.
	Transport http.RoundTripper

	LeaderKills int // number of rounds that kill the leader
	RunnerKills int // number of rounds that kill another node with running jobs
	Partitions  int // number of rounds that partition the leader; requires Network
	Network     Network

	Running int    // number of jobs running during a fault
	Queued  int    // number of builds queued during a fault
	Image   string // image of the jobs; empty for the nodes' default

	// LeaderDown and RunnerDown are the minimum times that a killed node stays down. RunnerDown must be longer than
	// the nodes' --lost-after.
	LeaderDown, RunnerDown time.Duration

	// Logf reports progress.
	Logf func(format string, args ...any)
}

// Network creates network partitions between nodes.
type Network interface {
	// Isolate partitions a node from all other nodes. The drill can still reach it.
	Isolate(ctx context.Context, node fsm.NodeID) error
	// Heal removes all partitions.
	Heal(ctx context.Context) error
}

// Validate returns an error if the configuration is invalid.
func (c Config) Validate() error {
	switch {
	case c.LeaderKills < 0 || c.RunnerKills < 0 || c.Partitions < 0 || c.LeaderKills+c.RunnerKills+c.Partitions == 0:
		return errors.New("invalid number of rounds: want at least one kill or partition, and no negative counts")
	case c.Partitions > 0 && c.Network == nil:
		return errors.New("partitions need a local cluster")
	case c.Running < 1 || c.Running > maxLoad || c.Queued < 0 || c.Queued > maxLoad:
		return fmt.Errorf("%d running jobs and %d queued builds: want 1 to %[3]d running and 0 to %[3]d queued",
			c.Running, c.Queued, maxLoad)
	case (c.LeaderKills+c.RunnerKills+c.Partitions)*(c.Running+c.Queued) > maxBuilds:
		return fmt.Errorf("%d rounds of %d builds: want at most %d builds in total, because the cluster deletes older builds",
			c.LeaderKills+c.RunnerKills+c.Partitions, c.Running+c.Queued, maxBuilds)
	case c.LeaderDown < 0 || c.LeaderDown > api.MaxCrashDowntime || c.RunnerDown < 0 || c.RunnerDown > api.MaxCrashDowntime:
		return fmt.Errorf("the time that a node stays down must be between 0 and %s", api.MaxCrashDowntime)
	}
	return nil
}

const (
	maxLoad = 200 // the largest page of a list in the API
	// maxBuilds limits the builds of all rounds together. It is below the number of builds that a cluster retains.
	maxBuilds = 9000
	// healthyTimeout is how long the cluster may take to recover after a round.
	healthyTimeout = 3 * time.Minute
)

// drill is the state of a running drill.
type drill struct {
	Config
	load   *load
	report Report
}

// Run runs a drill. It returns an error only if the drill could not be completed; failed checks are in the report.
func Run(ctx context.Context, config Config) (*Report, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("drill: %w", err)
	}
	d := &drill{Config: config}
	if err := d.run(ctx); err != nil {
		return nil, fmt.Errorf("drill: %w", err)
	}
	return &d.report, nil
}

func (d *drill) run(ctx context.Context) error {
	view, err := d.waitHealthy(ctx)
	if err != nil {
		return err
	}
	if err := view.checkDrillable(d.LeaderKills+d.RunnerKills > 0); err != nil {
		return err
	}
	d.report.Nodes, d.report.Voters, d.report.Executors = len(view.members), view.voters(), view.executors()
	if d.load, err = d.newLoad(ctx); err != nil {
		return err
	}
	for _, phase := range []struct {
		times int
		kind  string
		round func(context.Context, *clusterView, []fsm.BuildID) (Round, error)
	}{
		{d.LeaderKills, "leader", d.killLeader},
		{d.RunnerKills, "runner", d.killRunner},
		{d.Partitions, "partition", d.partitionLeader},
	} {
		for n := range phase.times {
			d.Logf("%s, round %d of %d: %d jobs running, %d builds queued", phase.kind, n+1, phase.times, d.Running, d.Queued)
			r, err := d.round(ctx, phase.round)
			if err != nil {
				return fmt.Errorf("%s, round %d: %w", phase.kind, n+1, err)
			}
			r.Kind = phase.kind
			d.Logf("%s", r)
			d.report.add(r)
		}
	}
	return d.finish(ctx)
}

// round starts the load and calls inject, which injects a fault and checks the builds.
func (d *drill) round(ctx context.Context, inject func(context.Context, *clusterView, []fsm.BuildID) (Round, error)) (Round, error) {
	view, err := d.waitHealthy(ctx)
	if err != nil {
		return Round{}, err
	}
	last := min(d.Queued, 1)
	builds, err := d.load.start(ctx, d.Running+d.Queued-last)
	if err != nil {
		return Round{}, err
	}
	if err := d.load.waitRunning(ctx, d.Running); err != nil {
		return Round{}, err
	}
	// The load may have caused an election. Start the last build now, so that its timeline records the term of the
	// current leader.
	more, err := d.load.start(ctx, last)
	if err != nil {
		return Round{}, err
	}
	leader, err := d.Client.Leader(ctx)
	if err != nil {
		return Round{}, err
	}
	view.leader = leader.ID
	return inject(ctx, view, append(builds, more...))
}

// finish runs the cluster-wide checks, after all builds have finished.
func (d *drill) finish(ctx context.Context) error {
	view, err := d.waitHealthy(ctx)
	if err != nil {
		return err
	}
	extra, err := d.load.countExtra(ctx)
	if err != nil {
		return err
	}
	d.report.Doubled += extra
	d.report.Diverged, err = view.diverged(ctx)
	return err
}
