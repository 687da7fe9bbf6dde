package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// injector injects faults, one of each category at a time.
type injector struct {
	config Config
	fleet  *fleet // nil if the run has no workers
	// exclusive is locked for reading while a fault is active, and for writing during an operator's action.
	exclusive sync.RWMutex
	launcher  launcher

	mu       sync.Mutex
	counts   map[string]int
	timeline timeline
	busy     map[resource]bool // resources that have an active fault
}

// resource is the part of a node that a fault claims: its host, or its process and network.
type resource struct {
	node *testcluster.Node
	host bool
}

func newInjector(config Config) *injector {
	return &injector{config: config, counts: map[string]int{}, busy: map[resource]bool{}}
}

func (inj *injector) total() (n int) {
	for _, count := range inj.counts {
		n += count
	}
	return n
}

// run injects faults until ctx is done. It undoes the active faults before it returns.
func (inj *injector) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for cat := range numCategories {
		kinds := slices.DeleteFunc(inj.config.availableFaults(), func(f fault) bool {
			return f.category != cat || !inj.config.selects(f.kind)
		})
		if len(kinds) == 0 {
			continue
		}
		group.Go(func() error {
			random := rand.New(rand.NewPCG(inj.config.Seed, uint64(2+cat))) //nolint:gosec // seeded for repeatability
			return inj.loop(ctx, kinds, random)
		})
	}
	return group.Wait()
}

// loop injects faults of the given kinds, one after another.
func (inj *injector) loop(ctx context.Context, kinds []fault, random *rand.Rand) error {
	for {
		// Make all random choices here, so that the sequence depends only on the seed.
		f := pick(kinds, random)
		targetRole := f.roles[random.IntN(len(f.roles))]
		duration := f.maxDuration/10 + time.Duration(random.Int64N(int64(f.maxDuration)*9/10))
		pause := time.Second + time.Duration(random.Int64N(int64(4*time.Second)))
		choice := random.IntN(1 << 16)
		if !backoff.Sleep(ctx, pause) {
			return nil
		}
		if err := inj.inject(ctx, f, targetRole, choice, duration); err != nil {
			return fmt.Errorf("%s %s: %w", f.kind, targetRole, err)
		}
	}
}

func pick(kinds []fault, random *rand.Rand) fault {
	sum := 0
	for _, f := range kinds {
		sum += f.weight
	}
	at := random.IntN(sum)
	for _, f := range kinds {
		if at -= f.weight; at < 0 {
			return f
		}
	}
	panic("fault weights are inconsistent")
}

func (inj *injector) inject(ctx context.Context, f fault, targetRole role, choice int, duration time.Duration) error {
	inj.exclusive.RLock()
	defer inj.exclusive.RUnlock()
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the run ended during an action
	}

	t := target{
		Cluster: inj.config.Cluster, services: inj.config.Services, git: inj.config.Git, pool: inj.config.Pool,
		launcher: &inj.launcher,
	}
	t.random = rand.New(rand.NewPCG(inj.config.Seed, uint64(choice))) //nolint:gosec // seeded for repeatability

	var affected []fsm.NodeID
	name := string(targetRole)
	switch targetRole {
	case noNode:
	case worker:
		t.fleet, t.slot = inj.fleet, choice%workerCount
		t.worker = t.fleet.current[t.slot]
	case machine:
		machines := inj.config.machines()
		if len(machines) == 0 {
			return nil
		}
		t.worker = machines[choice%len(machines)]
	default:
		targets := inj.claim(ctx, f.category, targetRole, choice)
		if targets == nil {
			return nil // another fault has claimed the nodes
		}
		defer inj.release(f.category, targets)
		affected = nodeIDs(targets...)
		if t.node = targets[0]; targetRole != allNodes {
			name += " (" + t.node.Name + ")"
		}
	}

	if t.worker != nil {
		affected = []fsm.NodeID{t.worker.ID}
		name += " (" + t.worker.Name + ")"
	}

	inj.config.Logf("%s %s for %s", f.kind, name, duration.Round(100*time.Millisecond))
	return inj.apply(ctx, f, t, affected, duration)
}

// apply injects a fault, undoes it after a duration, and adds it to the timeline.
func (inj *injector) apply(ctx context.Context, f fault, t target, nodes []fsm.NodeID, duration time.Duration) error {
	active, end := context.WithCancel(ctx)
	defer end()
	t.endEarly = end

	from := time.Now()
	heal, err := f.inject(ctx, t)
	if errors.Is(err, errNotApplicable) {
		inj.config.Logf("skipped %s: %s", f.kind, err)
		return nil
	}
	if err != nil && (ctx.Err() == nil || heal == nil) {
		return err
	}

	defer inj.record(f.effect, nodes, from)
	inj.count(f.kind)
	backoff.Sleep(active, duration)
	return heal(context.WithoutCancel(ctx))
}

func (inj *injector) count(kind string) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.counts[kind]++
}

// record adds a fault that has just been undone to the timeline.
func (inj *injector) record(e effect, nodes []fsm.NodeID, from time.Time) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	inj.timeline = append(inj.timeline, incident{span: span{from, time.Now()}, effect: e, nodes: nodes})
}

func nodeIDs(nodes ...*testcluster.Node) (ids []fsm.NodeID) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// claim reserves one node that has the role and no conflicting fault. For allNodes it reserves every node, and only
// if all of them are free. It returns nil if it cannot reserve any.
func (inj *injector) claim(ctx context.Context, cat category, targetRole role, choice int) []*testcluster.Node {
	candidates := inj.nodesWithRole(ctx, targetRole)
	inj.mu.Lock()
	defer inj.mu.Unlock()
	free := slices.DeleteFunc(candidates, func(n *testcluster.Node) bool { return inj.busy[resource{n, cat == hostFaults}] })
	if len(free) == 0 || targetRole == allNodes && len(free) < len(inj.config.Cluster.Nodes) {
		return nil
	}
	if targetRole != allNodes {
		free = free[choice%len(free):][:1]
	}
	for _, n := range free {
		inj.busy[resource{n, cat == hostFaults}] = true
	}
	return free
}

func (inj *injector) release(cat category, nodes []*testcluster.Node) {
	inj.mu.Lock()
	defer inj.mu.Unlock()
	for _, n := range nodes {
		delete(inj.busy, resource{n, cat == hostFaults})
	}
}

// nodesWithRole returns the nodes that currently have the role. If the cluster does not respond, it returns all
// nodes.
func (inj *injector) nodesWithRole(ctx context.Context, targetRole role) []*testcluster.Node {
	cluster := inj.config.Cluster
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := cluster.Client()
	if targetRole == allNodes || err != nil {
		return slices.Clone(cluster.Nodes)
	}
	members, err := c.Nodes(ctx)
	if err != nil {
		return slices.Clone(cluster.Nodes)
	}
	var out []*testcluster.Node
	for _, m := range members {
		actual := runner
		switch {
		case m.Leader:
			actual = leader
		case m.Role == "voter":
			actual = voter
		}
		at := slices.IndexFunc(cluster.Nodes, func(n *testcluster.Node) bool { return n.ID == m.ID })
		if actual == targetRole && at >= 0 {
			out = append(out, cluster.Nodes[at])
		}
	}
	return out
}

// healAll undoes all network and process faults, and waits until the cluster is ready.
func (inj *injector) healAll(ctx context.Context) error {
	cluster := inj.config.Cluster
	if inj.config.Services == nil {
		if err := cluster.Heal(ctx); err != nil {
			return err
		}
	}
	for _, n := range cluster.Nodes {
		if n.Running() {
			if err := n.Signal(syscall.SIGCONT); err != nil {
				return err
			}
		} else if err := n.Launch(); err != nil {
			return err
		}
	}
	for _, n := range cluster.Nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return cluster.WaitReady(ctx)
}
