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

// role says whom a fault befalls.
type role string

const (
	leader   role = "leader"
	voter    role = "voter" // that does not lead
	runner   role = "runner"
	allNodes role = "all"
)

// sort is what a fault is one of. Of each there is one fault at a time.
type category int

const (
	processFaults category = iota
	networkFaults          // of the network: such are taken back all at once
	hostFaults             // what a node stands on; whatever else may befall it meanwhile
	numCategories
)

// victim is whom a fault befalls: a node, or all of its cluster.
type target struct {
	*testcluster.Lab
	node   *testcluster.Node
	random *rand.Rand // for what the fault draws while it strikes
}

// strike does a fault, and gives what takes it back.
type injectFunc func(ctx context.Context, t target) (heal func(context.Context) error, err error)

// fault is one that befalls a node, or all.
type fault struct {
	kind        string
	category    category
	roles       []role
	maxDuration time.Duration // at most
	weight      int
	effect      effect
	inject      injectFunc
}

// faults are all there are.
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

// crash takes a machine its power: what it had not synced is lost, in part.
func crash(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.node.Launch() }, t.cutPower(t.node)
}

// blackout is a crash of all machines at once.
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

// deafen has a node hear nothing of the others, who hear it.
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
		return t.Heal, t.Lose(ctx, probability)
	}
}

// setClock has a node's clock jump, and jump back.
func setClock(offset time.Duration) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		return func(context.Context) error { return t.node.SetClock(0) }, t.node.SetClock(offset)
	}
}

// slowDisk has each fsync of a node take as long as it does on a disk that is busy.
func slowDisk(_ context.Context, t target) (func(context.Context) error, error) {
	t.node.Disk.Slow(200 * time.Millisecond)
	return func(context.Context) error {
		t.node.Disk.Slow(0)
		return nil
	}, nil
}

// fillDisk leaves a node no room at all.
func fillDisk(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.node.Disk.Free() }, t.node.Disk.Fill()
}

// striker has faults happen, one of each sort at a time.
type injector struct {
	config Config

	mu       sync.Mutex
	counts   map[string]int
	timeline timeline
	busy     map[resource]bool // befallen now
}

// claimed is a node that a fault has, or the machine below it.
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

// run strikes until ctx ends. What it did last is taken back.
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

// rage has one fault of some kinds after the other.
func (s *injector) loop(ctx context.Context, kinds []fault, random *rand.Rand) error {
	for {
		// All that is drawn is drawn here, so that the seed says it whatever happens.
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
	panic("weights don't add up")
}

func (s *injector) inject(ctx context.Context, f fault, who role, choice int, duration time.Duration) error {
	targets := s.claim(ctx, f.category, who, choice)
	if targets == nil {
		return nil // another fault has them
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

// claim takes the nodes that a role means now, and that no other fault has. Faults of the
// network that befall all leave the processes alone, and so claim nobody who is claimed.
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

// meant are the nodes of a role, as the cluster sees them; any where it can't say.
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

// recover takes all faults back and waits until the cluster is at full strength.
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
		if err := n.Up(ctx); err != nil {
			return err
		}
	}
	return cluster.Settle(ctx)
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
