package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// role selects the nodes that a fault can affect.
type role string

const (
	leader   role = "leader"
	voter    role = "voter" // other than the leader
	runner   role = "runner"
	worker   role = "worker"  // a process of `narwhal worker`, not a node
	machine  role = "machine" // a worker of the pool
	allNodes role = "all"
	noNode   role = "service" // the fault affects the broker or the git server
)

var anyRole = []role{leader, voter, runner}

// category groups faults. At most one fault of each category is active at a time.
type category int

const (
	processFaults category = iota
	networkFaults          // healed all at once
	hostFaults             // clock, disk, git and engine; may overlap with other faults on the same node
	brokerFaults
	workerFaults
	machineFaults
	numCategories
)

// requirement is the kind of cluster that a fault needs.
type requirement int

const (
	needsHosts    requirement = iota // a Network, Clocks and Disks
	needsServices                    // Services
	needsNothing
)

// target is the node that a fault affects, together with its cluster.
type target struct {
	*testcluster.Cluster
	services *Services
	git      *testcluster.BreakableGit
	node     *testcluster.Node   // nil for noNode, worker and machine
	worker   *testcluster.Worker // for worker and machine
	pool     *testcluster.Pool
	launcher *launcher
	fleet    *fleet
	slot     int        // for worker, its index in fleet.current
	random   *rand.Rand // for random choices during the injection
	endEarly func()     // ends the fault before its duration has passed
}

// injectFunc injects a fault and returns a function that undoes it.
type injectFunc func(ctx context.Context, t target) (heal func(context.Context) error, err error)

// fault is a kind of fault.
type fault struct {
	kind        string
	category    category
	needs       requirement
	roles       []role
	maxDuration time.Duration
	weight      int
	effect      effect
	inject      injectFunc
}

// faults lists all kinds of fault.
var faults = []fault{
	{
		kind: "kill", needs: needsNothing, effect: exited, inject: kill((*testcluster.Node).Kill),
		roles: anyRole, maxDuration: 10 * time.Second, weight: 6,
	},
	{
		kind: "crash", effect: powerLost, inject: crash,
		roles: anyRole, maxDuration: 10 * time.Second, weight: 3,
	},
	{
		kind: "terminate", needs: needsNothing, effect: exited, inject: kill((*testcluster.Node).Stop),
		roles: anyRole, maxDuration: 3 * time.Second, weight: 2,
	},
	{
		kind: "blackout", effect: powerLost, inject: blackout,
		roles: []role{allNodes}, maxDuration: 2 * time.Second, weight: 1,
	},
	{
		kind: "freeze", needs: needsNothing, effect: paused, inject: freeze,
		roles: anyRole, maxDuration: 10 * time.Second, weight: 4,
	},
	{
		kind: "isolate", effect: unreachable, category: networkFaults, inject: isolate,
		roles: anyRole, maxDuration: 12 * time.Second, weight: 4,
	},
	{
		kind: "deafen", effect: unreachable, category: networkFaults, inject: dropIncoming,
		roles: []role{leader, voter}, maxDuration: 10 * time.Second, weight: 2,
	},
	{
		kind: "lose_10", effect: unreachable, category: networkFaults, inject: dropRandom(0.1),
		roles: []role{allNodes}, maxDuration: 10 * time.Second, weight: 1,
	},
	{
		kind: "lose_30", effect: unreachable, category: networkFaults, inject: dropRandom(0.3),
		roles: []role{allNodes}, maxDuration: 10 * time.Second, weight: 1,
	},
	{
		kind: "clock_ahead", category: hostFaults, inject: setClock(time.Hour),
		roles: anyRole, maxDuration: 20 * time.Second, weight: 2,
	},
	{
		kind: "clock_behind", category: hostFaults, inject: setClock(-time.Hour),
		roles: anyRole, maxDuration: 20 * time.Second, weight: 2,
	},
	{
		kind: "slow_disk", category: hostFaults, inject: slowDisk,
		roles: anyRole, maxDuration: 10 * time.Second, weight: 2,
	},
	{
		kind: "full_disk", effect: diskFull, category: hostFaults, inject: fillDisk,
		roles: anyRole, maxDuration: 20 * time.Second, weight: 2,
	},
	{
		kind: "broken_git", needs: needsNothing, category: hostFaults, inject: breakGit(testcluster.GitCrashes),
		roles: anyRole, maxDuration: 25 * time.Second, weight: 2,
	},
	{
		kind: "git_offline", needs: needsNothing, category: hostFaults, inject: breakGit(testcluster.GitOffline),
		roles: []role{leader, runner, noNode}, maxDuration: 20 * time.Second, weight: 2,
	},
	{
		kind: "read_only", effect: diskReadOnly, category: hostFaults, inject: readOnlyNode,
		roles: anyRole, maxDuration: 25 * time.Second, weight: 3,
	},
	{ // shorter than the time for which jobs wait for their engine, and therefore harmless
		kind: "engine_hangs", needs: needsServices, category: hostFaults, inject: breakEngine(testcluster.EngineHangs),
		roles: anyRole, maxDuration: 25 * time.Second, weight: 2,
	},
	{
		kind: "create_hangs", needs: needsServices, category: hostFaults,
		inject: breakEngine(testcluster.EngineHangsInCreate),
		roles:  anyRole, maxDuration: 25 * time.Second, weight: 2,
	},
	{
		kind: "engine_refuses", needs: needsServices, category: hostFaults, inject: breakEngine(testcluster.EngineRefuses),
		roles: anyRole, maxDuration: 25 * time.Second, weight: 2,
	},
	{
		kind: "broken_machine", category: machineFaults, inject: breakGit(testcluster.GitCrashes),
		roles: []role{machine}, maxDuration: 30 * time.Second, weight: 2,
	},
	{
		kind: "read_only_machine", effect: diskReadOnly, category: machineFaults, inject: readOnlyWorker,
		roles: []role{machine}, maxDuration: 30 * time.Second, weight: 2,
	},
	{
		kind: "vanish_machine", effect: diskLost, category: machineFaults, inject: vanishMachine,
		roles: []role{machine}, maxDuration: time.Second, weight: 1,
	},
	{
		kind: "read_only_worker", effect: diskReadOnly, category: workerFaults, inject: readOnlyWorker,
		roles: []role{worker}, maxDuration: 25 * time.Second, weight: 1,
	},
	{
		kind: "broken_worker", category: workerFaults, inject: breakGit(testcluster.GitCrashes),
		roles: []role{worker}, maxDuration: 25 * time.Second, weight: 1,
	},
	{
		kind: "kill_broker", needs: needsServices, category: brokerFaults, inject: killBroker,
		roles: []role{noNode}, maxDuration: 10 * time.Second, weight: 1,
	},
	{
		kind: "vanish", effect: diskLost, category: workerFaults, inject: vanish,
		roles: []role{worker}, maxDuration: 10 * time.Second, weight: 1,
	},
	{
		kind: "terminate_worker", effect: exited, category: workerFaults, inject: terminateWorker,
		roles: []role{worker}, maxDuration: 10 * time.Second, weight: 1,
	},
}

func kill(stop func(*testcluster.Node) error) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		return func(context.Context) error { return t.launcher.launch(t.node) }, stop(t.node)
	}
}

// crash simulates a power loss on one host, which loses some of its unsynced writes.
func crash(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error { return t.launcher.launch(t.node) }, t.cutPower(t.node)
}

// blackout simulates a power loss on all hosts at once.
func blackout(_ context.Context, t target) (func(context.Context) error, error) {
	return func(context.Context) error {
		var errs []error
		for _, n := range t.Nodes {
			if !n.Running() {
				errs = append(errs, t.launcher.launch(n))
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
