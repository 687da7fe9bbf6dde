package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// role selects the nodes that a fault can affect.
type role string

const (
	leader   role = "leader"
	voter    role = "voter" // other than the leader
	runner   role = "runner"
	allNodes role = "all"
)

// category groups faults. At most one fault of each category is active at a time.
type category int

const (
	processFaults category = iota
	networkFaults          // healed all at once
	hostFaults             // clock and disk; may overlap with other faults on the same node
	numCategories
)

// target is the node that a fault affects, together with its cluster.
type target struct {
	*testcluster.Lab
	node   *testcluster.Node
	random *rand.Rand // for random choices during the injection
}

// injectFunc injects a fault and returns a function that undoes it.
type injectFunc func(ctx context.Context, t target) (heal func(context.Context) error, err error)

// fault is a kind of fault.
type fault struct {
	kind        string
	category    category
	roles       []role
	maxDuration time.Duration
	weight      int
	effect      effect
	inject      injectFunc
}

// faults lists all kinds of fault.
var faults = []fault{
	{kind: "kill", effect: exited, roles: []role{leader, voter, runner}, maxDuration: 10 * time.Second, weight: 6, inject: kill((*testcluster.Node).Kill)},
	{kind: "crash", effect: powerLost, roles: []role{leader, voter, runner}, maxDuration: 10 * time.Second, weight: 3, inject: crash},
	{kind: "terminate", effect: exited, roles: []role{leader, voter, runner}, maxDuration: 3 * time.Second, weight: 2, inject: kill((*testcluster.Node).Stop)},
	{kind: "blackout", effect: powerLost, roles: []role{allNodes}, maxDuration: 2 * time.Second, weight: 1, inject: blackout},
	{kind: "freeze", effect: paused, roles: []role{leader, voter, runner}, maxDuration: 10 * time.Second, weight: 4, inject: freeze},
	{kind: "isolate", effect: unreachable, roles: []role{leader, voter, runner}, maxDuration: 12 * time.Second, category: networkFaults, weight: 4, inject: isolate},
	{kind: "deafen", effect: unreachable, roles: []role{leader, voter}, maxDuration: 10 * time.Second, category: networkFaults, weight: 2, inject: dropIncoming},
	{kind: "lose_10", effect: unreachable, roles: []role{allNodes}, maxDuration: 10 * time.Second, category: networkFaults, weight: 1, inject: dropRandom(0.1)},
	{kind: "lose_30", effect: unreachable, roles: []role{allNodes}, maxDuration: 10 * time.Second, category: networkFaults, weight: 1, inject: dropRandom(0.3)},
	{kind: "clock_ahead", category: hostFaults, roles: []role{leader, voter, runner}, maxDuration: 20 * time.Second, weight: 2, inject: setClock(time.Hour)},
	{kind: "clock_behind", category: hostFaults, roles: []role{leader, voter, runner}, maxDuration: 20 * time.Second, weight: 2, inject: setClock(-time.Hour)},
	{kind: "slow_disk", category: hostFaults, roles: []role{leader, voter, runner}, maxDuration: 10 * time.Second, weight: 2, inject: slowDisk},
	{kind: "full_disk", effect: diskFull, category: hostFaults, roles: []role{leader, voter, runner}, maxDuration: 20 * time.Second, weight: 2, inject: fillDisk},
}

func faultKinds() string {
	var kinds []string
	for _, f := range faults {
		kinds = append(kinds, f.kind)
	}
	return strings.Join(kinds, ", ")
}

func kill(stop func(*testcluster.Node) error) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		return func(context.Context) error { return t.node.Launch() }, stop(t.node)
	}
}

// crash simulates a power loss on one host, which loses some of its unsynced writes.
func crash(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.node.Launch() }, t.cutPower(t.node)
}

// blackout simulates a power loss on all hosts at once.
func blackout(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error {
		var errs []error
		for _, n := range t.Nodes {
			if !n.Running() {
				errs = append(errs, n.Launch())
			}
		}
		return errors.Join(errs...)
	}, t.cutPower(t.Nodes...)
}

func (t target) cutPower(nodes ...*testcluster.Node) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, n.Crash())
	}
	for _, n := range nodes {
		_, err := n.Disk.CutPower(t.random)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func freeze(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.node.Signal(syscall.SIGCONT) }, t.node.Signal(syscall.SIGSTOP)
}

func isolate(ctx context.Context, t target) (func(context.Context) error, error) {
	return t.Heal, t.Isolate(ctx, t.node)
}

// dropIncoming drops the packets that a node receives from other nodes. Its own packets still arrive.
func dropIncoming(ctx context.Context, t target) (func(context.Context) error, error) {
	var errs []error
	for _, other := range t.Nodes {
		if other != t.node {
			errs = append(errs, t.Drop(ctx, other, t.node))
		}
	}
	return t.Heal, errors.Join(errs...)
}

func dropRandom(probability float64) injectFunc {
	return func(ctx context.Context, t target) (func(context.Context) error, error) {
		return t.Heal, t.DropRandom(ctx, probability)
	}
}

// setClock makes a node's clock jump by offset. Undoing the fault makes it jump back.
func setClock(offset time.Duration) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		return func(context.Context) error { return t.node.SetClock(0) }, t.node.SetClock(offset)
	}
}

// slowDisk delays each fsync of a node, as a busy disk would.
func slowDisk(_ context.Context, t target) (func(context.Context) error, error) {
	t.node.Disk.Slow(200 * time.Millisecond)
	return func(context.Context) error {
		t.node.Disk.Slow(0)
		return nil
	}, nil
}

// fillDisk fills a node's disk completely.
func fillDisk(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.node.Disk.Free() }, t.node.Disk.Fill()
}

// injector injects faults, one of each category at a time.
type injector struct {
	config Config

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

func (s *injector) total() (n int) {
	for _, count := range s.counts {
		n += count
	}
	return n
}

// run injects faults until ctx is done. It undoes the active faults before it returns.
func (s *injector) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for cat := range numCategories {
		kinds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
			return f.category != cat || len(s.config.Faults) > 0 && !slices.Contains(s.config.Faults, f.kind)
		})
		if len(kinds) == 0 {
			continue
		}
		group.Go(func() error {
			return s.loop(ctx, kinds, rand.New(rand.NewPCG(s.config.Seed, uint64(2+cat)))) //nolint:gosec // to be repeated
		})
	}
	return group.Wait()
}

// loop injects faults of the given kinds, one after another.
func (s *injector) loop(ctx context.Context, kinds []fault, random *rand.Rand) error {
	for {
		// Make all random choices here, so that the sequence depends only on the seed.
		f := pick(kinds, random)
		who := f.roles[random.IntN(len(f.roles))]
		duration := f.maxDuration/10 + time.Duration(random.Int64N(int64(f.maxDuration)*9/10))
		pause := time.Second + time.Duration(random.Int64N(int64(4*time.Second)))
		choice := random.IntN(1 << 16)
		if !sleep(ctx, pause) {
			return nil
		}
		if err := s.inject(ctx, f, who, choice, duration); err != nil {
			return fmt.Errorf("%s %s: %w", f.kind, who, err)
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

func (s *injector) inject(ctx context.Context, f fault, who role, choice int, duration time.Duration) error {
	targets := s.claim(ctx, f.category, who, choice)
	if targets == nil {
		return nil // another fault has claimed the nodes
	}
	defer s.release(f.category, targets)
	name := targets[0].Name
	if who == allNodes {
		name = "all"
	}
	s.config.Logf("%s %s (%s) for %s", f.kind, who, name, duration.Round(100*time.Millisecond))
	random := rand.New(rand.NewPCG(s.config.Seed, uint64(choice))) //nolint:gosec // to be repeated
	defer s.record(f, targets, time.Now())
	heal, err := f.inject(ctx, target{s.config.Cluster, targets[0], random})
	if ctx.Err() == nil && err != nil {
		return err
	}
	s.mu.Lock()
	s.counts[f.kind]++
	s.mu.Unlock()
	sleep(ctx, duration)
	return heal(context.WithoutCancel(ctx))
}

// record adds a fault that has just been undone to the timeline.
func (s *injector) record(f fault, nodes []*testcluster.Node, from time.Time) {
	i := incident{span: span{from, time.Now()}, effect: f.effect}
	for _, n := range nodes {
		i.nodes = append(i.nodes, n.ID)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timeline = append(s.timeline, i)
}

// claim reserves one node that has the role and no conflicting fault. For allNodes it reserves every node, and only
// if all of them are free. It returns nil if it cannot reserve any.
func (s *injector) claim(ctx context.Context, cat category, who role, choice int) []*testcluster.Node {
	candidates := s.nodesWithRole(ctx, who)
	s.mu.Lock()
	defer s.mu.Unlock()
	free := slices.DeleteFunc(candidates, func(n *testcluster.Node) bool { return s.busy[resource{n, cat == hostFaults}] })
	if len(free) == 0 || who == allNodes && len(free) < len(s.config.Cluster.Nodes) {
		return nil
	}
	if who != allNodes {
		free = free[choice%len(free):][:1]
	}
	for _, n := range free {
		s.busy[resource{n, cat == hostFaults}] = true
	}
	return free
}

func (s *injector) release(cat category, nodes []*testcluster.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range nodes {
		delete(s.busy, resource{n, cat == hostFaults})
	}
}

// nodesWithRole returns the nodes that currently have the role. If the cluster does not respond, it returns all
// nodes.
func (s *injector) nodesWithRole(ctx context.Context, who role) []*testcluster.Node {
	cluster := s.config.Cluster
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := cluster.Client()
	if who == allNodes || err != nil {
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
		if actual == who && at >= 0 {
			out = append(out, cluster.Nodes[at])
		}
	}
	return out
}

// healAll undoes all network and process faults, and waits until the cluster is ready.
func (s *injector) healAll(ctx context.Context) error {
	cluster := s.config.Cluster
	if err := cluster.Heal(ctx); err != nil {
		return err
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

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
