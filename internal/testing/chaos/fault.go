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
	everyone role = "all"
)

// sort is what a fault is one of. Of each there is one fault at a time.
type sort int

const (
	processes sort = iota
	roads          // of the network: such are taken back all at once
	machines       // what a node stands on; whatever else may befall it meanwhile
	sorts
)

// victim is whom a fault befalls: a node, or all of its cluster.
type victim struct {
	*testcluster.Lab
	node   *testcluster.Node
	random *rand.Rand // for what the fault draws while it strikes
}

// strike does a fault, and gives what takes it back.
type strike func(ctx context.Context, v victim) (heal func(context.Context) error, err error)

// fault is one that befalls a node, or all.
type fault struct {
	kind   string
	of     sort
	whom   []role
	lasts  time.Duration // at most
	weight int
	effect effect
	strike strike
}

// faults are all there are.
var faults = []fault{
	{kind: "kill", effect: exited, whom: []role{leader, voter, runner}, lasts: 10 * time.Second, weight: 6, strike: kill((*testcluster.Node).Kill)},
	{kind: "crash", effect: powerLost, whom: []role{leader, voter, runner}, lasts: 10 * time.Second, weight: 3, strike: crash},
	{kind: "terminate", effect: exited, whom: []role{leader, voter, runner}, lasts: 3 * time.Second, weight: 2, strike: kill((*testcluster.Node).Stop)},
	{kind: "blackout", effect: powerLost, whom: []role{everyone}, lasts: 2 * time.Second, weight: 1, strike: blackout},
	{kind: "freeze", effect: paused, whom: []role{leader, voter, runner}, lasts: 10 * time.Second, weight: 4, strike: freeze},
	{kind: "isolate", effect: unreachable, whom: []role{leader, voter, runner}, lasts: 12 * time.Second, of: roads, weight: 4, strike: isolate},
	{kind: "deafen", effect: unreachable, whom: []role{leader, voter}, lasts: 10 * time.Second, of: roads, weight: 2, strike: deafen},
	{kind: "lose_10", effect: unreachable, whom: []role{everyone}, lasts: 10 * time.Second, of: roads, weight: 1, strike: lose(0.1)},
	{kind: "lose_30", effect: unreachable, whom: []role{everyone}, lasts: 10 * time.Second, of: roads, weight: 1, strike: lose(0.3)},
	{kind: "clock_ahead", of: machines, whom: []role{leader, voter, runner}, lasts: 20 * time.Second, weight: 2, strike: setClock(time.Hour)},
	{kind: "clock_behind", of: machines, whom: []role{leader, voter, runner}, lasts: 20 * time.Second, weight: 2, strike: setClock(-time.Hour)},
	{kind: "slow_disk", of: machines, whom: []role{leader, voter, runner}, lasts: 10 * time.Second, weight: 2, strike: slowDisk},
	{kind: "full_disk", effect: diskFull, of: machines, whom: []role{leader, voter, runner}, lasts: 20 * time.Second, weight: 2, strike: fillDisk},
}

func kindsOfFaults() string {
	var kinds []string
	for _, f := range faults {
		kinds = append(kinds, f.kind)
	}
	return strings.Join(kinds, ", ")
}

func kill(end func(*testcluster.Node) error) strike {
	return func(_ context.Context, v victim) (func(context.Context) error, error) {
		return func(context.Context) error { return v.node.Launch() }, end(v.node)
	}
}

// crash takes a machine its power: what it had not synced is lost, in part.
func crash(_ context.Context, v victim) (func(context.Context) error, error) {
	return func(context.Context) error { return v.node.Launch() }, v.cutPower(v.node)
}

// blackout is a crash of all machines at once.
func blackout(_ context.Context, v victim) (func(context.Context) error, error) {
	return func(context.Context) error {
		var failed []error
		for _, n := range v.Nodes {
			if !n.Running() {
				failed = append(failed, n.Launch())
			}
		}
		return errors.Join(failed...)
	}, v.cutPower(v.Nodes...)
}

func (v victim) cutPower(nodes ...*testcluster.Node) error {
	var failed []error
	for _, n := range nodes {
		failed = append(failed, n.Crash())
	}
	for _, n := range nodes {
		_, err := n.Disk.CutPower(v.random)
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

func freeze(_ context.Context, v victim) (func(context.Context) error, error) {
	return func(context.Context) error { return v.node.Signal(syscall.SIGCONT) }, v.node.Signal(syscall.SIGSTOP)
}

func isolate(ctx context.Context, v victim) (func(context.Context) error, error) {
	return v.Heal, v.Isolate(ctx, v.node)
}

// deafen has a node hear nothing of the others, who hear it.
func deafen(ctx context.Context, v victim) (func(context.Context) error, error) {
	var failed []error
	for _, other := range v.Nodes {
		if other != v.node {
			failed = append(failed, v.Drop(ctx, other, v.node))
		}
	}
	return v.Heal, errors.Join(failed...)
}

func lose(share float64) strike {
	return func(ctx context.Context, v victim) (func(context.Context) error, error) {
		return v.Heal, v.Lose(ctx, share)
	}
}

// setClock has a node's clock jump, and jump back.
func setClock(ahead time.Duration) strike {
	return func(_ context.Context, v victim) (func(context.Context) error, error) {
		return func(context.Context) error { return v.node.SetClock(0) }, v.node.SetClock(ahead)
	}
}

// slowDisk has each fsync of a node take as long as it does on a disk that is busy.
func slowDisk(_ context.Context, v victim) (func(context.Context) error, error) {
	v.node.Disk.Slow(200 * time.Millisecond)
	return func(context.Context) error {
		v.node.Disk.Slow(0)
		return nil
	}, nil
}

// fillDisk leaves a node no room at all.
func fillDisk(_ context.Context, v victim) (func(context.Context) error, error) {
	return func(context.Context) error { return v.node.Disk.Free() }, v.node.Disk.Fill()
}

// striker has faults happen, one of each sort at a time.
type striker struct {
	config Config

	mu       sync.Mutex
	struck   map[string]int
	timeline timeline
	busy     map[claimed]bool // befallen now
}

// claimed is a node that a fault has, or the machine below it.
type claimed struct {
	node    *testcluster.Node
	machine bool
}

func newStriker(config Config) *striker {
	return &striker{config: config, struck: map[string]int{}, busy: map[claimed]bool{}}
}

func (s *striker) total() (n int) {
	for _, times := range s.struck {
		n += times
	}
	return n
}

// run strikes until ctx ends. What it did last is taken back.
func (s *striker) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for of := range sorts {
		kinds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
			return f.of != of || len(s.config.Only) > 0 && !slices.Contains(s.config.Only, f.kind)
		})
		if len(kinds) == 0 {
			continue
		}
		group.Go(func() error {
			return s.rage(ctx, kinds, rand.New(rand.NewPCG(s.config.Seed, uint64(2+of)))) //nolint:gosec // to be repeated
		})
	}
	return group.Wait()
}

// rage has one fault of some kinds after the other.
func (s *striker) rage(ctx context.Context, kinds []fault, random *rand.Rand) error {
	for {
		// All that is drawn is drawn here, so that the seed says it whatever happens.
		f := pick(kinds, random)
		whom := f.whom[random.IntN(len(f.whom))]
		lasts := f.lasts/10 + time.Duration(random.Int64N(int64(f.lasts)*9/10))
		pause := time.Second + time.Duration(random.Int64N(int64(4*time.Second)))
		which := random.IntN(1 << 16)
		if !sleep(ctx, pause) {
			return nil
		}
		if err := s.happen(ctx, f, whom, which, lasts); err != nil {
			return fmt.Errorf("%s %s: %w", f.kind, whom, err)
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

func (s *striker) happen(ctx context.Context, f fault, whom role, which int, lasts time.Duration) error {
	befallen := s.claim(ctx, f.of, whom, which)
	if befallen == nil {
		return nil // another fault has them
	}
	defer s.release(f.of, befallen)
	name := befallen[0].Name
	if whom == everyone {
		name = "all"
	}
	s.config.Say("%s %s (%s) for %s", f.kind, whom, name, lasts.Round(100*time.Millisecond))
	random := rand.New(rand.NewPCG(s.config.Seed, uint64(which))) //nolint:gosec // to be repeated
	defer s.record(f, befallen, time.Now())
	heal, err := f.strike(ctx, victim{s.config.Lab, befallen[0], random})
	if ctx.Err() == nil && err != nil {
		return err
	}
	s.mu.Lock()
	s.struck[f.kind]++
	s.mu.Unlock()
	sleep(ctx, lasts)
	return heal(context.WithoutCancel(ctx))
}

// record adds a fault that has just been undone to the timeline.
func (s *striker) record(f fault, nodes []*testcluster.Node, from time.Time) {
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
func (s *striker) claim(ctx context.Context, of sort, whom role, which int) []*testcluster.Node {
	candidates := s.meant(ctx, whom)
	s.mu.Lock()
	defer s.mu.Unlock()
	free := slices.DeleteFunc(candidates, func(n *testcluster.Node) bool { return s.busy[claimed{n, of == machines}] })
	if len(free) == 0 || whom == everyone && len(free) < len(s.config.Lab.Nodes) {
		return nil
	}
	if whom != everyone {
		free = free[which%len(free):][:1]
	}
	for _, n := range free {
		s.busy[claimed{n, of == machines}] = true
	}
	return free
}

func (s *striker) release(of sort, nodes []*testcluster.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range nodes {
		delete(s.busy, claimed{n, of == machines})
	}
}

// meant are the nodes of a role, as the cluster sees them; any where it can't say.
func (s *striker) meant(ctx context.Context, whom role) []*testcluster.Node {
	l := s.config.Lab
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	c, err := l.Client()
	if whom == everyone || err != nil {
		return slices.Clone(l.Nodes)
	}
	seen, err := c.Nodes(ctx)
	if err != nil {
		return slices.Clone(l.Nodes)
	}
	var out []*testcluster.Node
	for _, m := range seen {
		is := runner
		switch {
		case m.Leader:
			is = leader
		case m.Role == "voter":
			is = voter
		}
		at := slices.IndexFunc(l.Nodes, func(n *testcluster.Node) bool { return n.ID == m.ID })
		if is == whom && at >= 0 {
			out = append(out, l.Nodes[at])
		}
	}
	return out
}

// recover takes all faults back and waits until the cluster is at full strength.
func (s *striker) recover(ctx context.Context) error {
	l := s.config.Lab
	if err := l.Heal(ctx); err != nil {
		return err
	}
	for _, n := range l.Nodes {
		if n.Running() {
			if err := n.Signal(syscall.SIGCONT); err != nil {
				return err
			}
		} else if err := n.Launch(); err != nil {
			return err
		}
	}
	for _, n := range l.Nodes {
		if err := n.Up(ctx); err != nil {
			return err
		}
	}
	return l.Settle(ctx)
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
