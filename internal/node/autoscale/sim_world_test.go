package autoscale

// This file simulates a cloud, its workers and a changing leader around the real scaler, scheduler and state machine.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// foreignMachines are in the same cloud account: one of another cluster, one of a pool whose name starts with this
// pool's, and two that only look similar.
var foreignMachines = []string{
	"narwhal-fedcba98-ci-aaaaaaaa", "narwhal-01234567-ci-big-aaaaaaaa", "narwhal-01234567-ci-x-aaaaaa", "database",
}

// vm is a machine in the simulated cloud.
type vm struct {
	name, token string
	listedFrom  time.Time
	joinsAt     time.Time // zero if it never joins, or has exited
	goneAt      time.Time // zero while it exists; it stays listed for listedAfter
	listedAfter time.Duration
	late        bool // it appeared after the timeout of its create command

	broken    bool // for good
	joined    bool
	offlineAt time.Time // when its stream last ended
	backAt    time.Time // when it connects again
}

func (v *vm) exists() bool { return v.goneAt.IsZero() }

// reachable reports whether its worker is connected, or will be once it has found the leader.
func (v *vm) reachable(now time.Time) bool {
	return v.exists() && !v.joinsAt.IsZero() && v.joined && !now.Before(v.backAt)
}

// operationRun is a command in progress. Its effect and its outcome are independent.
type operationRun struct {
	task
	owner            *scaler
	effectAt, endsAt time.Time
	hasEffect, fails bool
	epoch            uint64
	output           string
}

type world struct {
	unconfirmed bool // the last restore

	*cluster
	rand   *rand.Rand
	bug    string
	pool   Pool
	faults bool
	err    error
	counts map[string]int

	leader    *scaler // nil during an election
	deposed   *scaler // an earlier leader that has not noticed yet
	electedAt time.Time
	backup    *fsm.State

	vms     []*vm
	runs    []*operationRun
	created map[string]bool // the machines whose create command has started
	failed  map[string]bool // those for which it has failed
	endings map[fsm.AttemptRef]time.Time
}

func newWorld(t testing.TB, seed uint64, bug string, counts map[string]int) *world {
	w := &world{
		cluster: newCluster(t), rand: rand.New(rand.NewPCG(seed, 0)), bug: bug, faults: true, counts: counts,
		created: make(map[string]bool), failed: make(map[string]bool), endings: make(map[fsm.AttemptRef]time.Time),
	}
	w.pool = testPool("ci", func(p *Pool) {
		p.Ephemeral, p.Max, p.Parallel = w.chance(0.5), 1+w.rand.IntN(12), 1+w.rand.IntN(4)
		p.Min, p.Idle = w.rand.IntN(min(p.Max, 2)+1), w.upTo(90)
	})
	return w
}

func (w *world) chance(p float64) bool { return w.rand.Float64() < p }

func (w *world) fault(name string, p float64) bool {
	occurs := w.faults && w.chance(p)
	if occurs {
		w.counts[name]++
	}
	return occurs
}

func (w *world) upTo(seconds int) time.Duration {
	return time.Duration(1+w.rand.IntN(seconds)) * time.Second
}

func (w *world) violate(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf("at %s: %s", w.now.Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}

func (w *world) tick() {
	w.now = w.now.Add(time.Second)
	w.runCommands()
	if w.unconfirmed && (!w.faults || w.chance(0.02)) {
		w.unconfirmed = false
		w.must(fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{}})
	}
	if w.deposed != nil && w.deposed.step(w.t.Context(), w.now) != nil || w.chance(0.01) {
		w.deposed = nil
	}
	if w.leader == nil {
		if w.now.After(w.electedAt) {
			w.elect()
		}
		return
	}
	if w.faults && w.chance(0.015) {
		w.queue(1+w.rand.IntN(6), w.chance(0.3), pipeline.Job{})
	}
	w.runWorkers()
	w.place(w.connected())
	if w.leader.step(w.t.Context(), w.now) != nil || w.fault("leader failure", 0.01) {
		w.depose()
	} else if w.backup == nil && w.fault("backup", 0.001) {
		w.backup = w.state
	} else if w.backup != nil && w.fault("restore", 0.005) {
		w.depose()
		epoch := max(w.state.Epoch(), 1) + 1
		w.unconfirmed = true
		w.state, w.backup, w.deposed = w.backup, nil, nil // a restore starts with all nodes stopped
		w.must(fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: epoch}})
	}
}

func (w *world) elect() {
	cfg := w.config(w.pool)
	if w.fault("leader without pools", 0.05) {
		cfg.Pools = nil
	}
	cfg.Propose = w.propose
	cfg.Available = func() (map[fsm.NodeID]bool, error) { return w.connected(), nil }
	var s *scaler
	s = newScaler(cfg, w.newName, func(t task) { w.launch(s, t) })
	if w.bug == "no time to reconnect" {
		s.obs.observe(w.state, w.allNodes(), w.now.Add(-reconnectGrace)) // so that no machine counts as starting
		s.obs.observe(w.state, nil, w.now.Add(-reconnectGrace))
	}
	w.leader, w.electedAt = s, w.now
}

// depose ends the term. The old leader continues with its last state until a proposal fails.
func (w *world) depose() {
	old, state := w.leader, w.state
	old.Watch = func() (*fsm.State, <-chan struct{}) { return state, nil }
	old.Propose = func(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) { return w.lost(commands) }
	w.leader, w.deposed, w.electedAt = nil, old, w.now.Add(w.upTo(4))
}

func (w *world) lost(commands []fsm.Command) ([]fsm.Result, error) {
	if w.bug == "create before the record" {
		return make([]fsm.Result, len(commands)), nil
	}
	return nil, errors.New("not the leader")
}

// connected returns the workers that have a stream. They find a new leader within ten seconds.
func (w *world) connected() map[fsm.NodeID]bool {
	connected := make(map[fsm.NodeID]bool)
	for i, v := range w.vms {
		if v.reachable(w.now) && !v.broken && w.now.Sub(w.electedAt) > time.Duration(i%10)*time.Second {
			connected[workerOf(v.name)] = true
		}
	}
	return connected
}

func (w *world) propose(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	commands = w.withBug(commands)
	w.checkProposal(commands)
	retires := slices.ContainsFunc(commands, func(c fsm.Command) bool { return c.ChangePool == nil || c.ChangePool.Retire != "" })
	if retires && w.fault("job during a proposal", 0.3) {
		w.queue(1, w.chance(0.3), pipeline.Job{})
		w.place(w.connected())
	}
	if w.fault("lost proposal", 0.02) {
		return w.lost(commands)
	}
	before := w.state.PlacedCount()
	results := w.apply(commands...)
	if w.state.PlacedCount() != before {
		w.violate("busy: a command of the scaler has ended an attempt")
	}
	for _, r := range results {
		if errors.Is(r.Err, fsm.ErrNodeBusy) {
			w.counts["rejected retirement"]++
		} else if r.Err != nil {
			w.violate("a command was rejected: %v", r.Err)
		}
	}
	if w.fault("uncertain proposal", 0.02) {
		return nil, errors.New("leadership lost")
	}
	return results, nil
}

func (w *world) launch(owner *scaler, t task) {
	if w.unconfirmed {
		w.violate("%s %s runs before the restore is confirmed", t.op, t.machine)
	}
	w.checkLaunch(t)
	r := &operationRun{task: t, owner: owner, hasEffect: true, epoch: w.state.Epoch(), endsAt: w.now.Add(w.upTo(20))}
	r.effectAt = w.now.Add(w.upTo(int(r.endsAt.Sub(w.now).Seconds())))
	if r.fails = w.fault("failed "+string(t.op), 0.15); r.fails {
		r.hasEffect = w.chance(0.5)
	}
	if t.op == opCreate && w.fault("late create", 0.05) {
		r.fails, r.endsAt, r.effectAt = true, w.now.Add(t.pool.CommandTimeout), w.now.Add(t.pool.CommandTimeout+w.upTo(300))
	}
	w.runs = append(w.runs, r)
}

// runCommands advances the commands. Those of a leader that has stopped may still take effect.
func (w *world) runCommands() {
	for _, r := range w.runs {
		killed := r.owner != w.leader && r.owner != w.deposed
		if r.hasEffect && w.now.Equal(r.effectAt) && (!killed || w.chance(0.5)) {
			w.takeEffect(r)
		}
		if !w.now.Equal(r.endsAt) || killed {
			continue
		}
		res := result{task: r.task, output: r.output}
		if r.fails {
			w.failed[r.machine], res.output, res.err = true, "", errors.New("the cloud is busy")
		}
		if w.bug == "failed list is empty" && r.op == opList {
			res.err = nil
		}
		r.owner.obs.finished(res, w.now)
		if w.bug == "prefix is enough" && r.op == opList && res.err == nil {
			r.owner.obs.pools[0].listed[foreignMachines[1]] = true
		}
	}
	w.runs = slices.DeleteFunc(w.runs, func(r *operationRun) bool { return w.now.After(r.endsAt) && w.now.After(r.effectAt) })
	w.vms = slices.DeleteFunc(w.vms, func(v *vm) bool { return !v.exists() && w.now.Sub(v.goneAt) > time.Minute })
}

func (w *world) takeEffect(r *operationRun) {
	switch r.op {
	case opCreate:
		v := &vm{name: r.machine, token: r.token, listedFrom: w.now.Add(w.upTo(45)), listedAfter: w.upTo(45)}
		if v.late = w.now.After(r.endsAt); !w.fault("machine that never joins", 0.1) {
			v.joinsAt = w.now.Add(w.upTo([]int{30, 30, 30, 240}[w.rand.IntN(4)]))
		}
		w.vms = append(w.vms, v)
	case opDestroy:
		if n, ok := w.state.Node(workerOf(r.machine)); ok && n.Placed > 0 && r.epoch == w.state.Epoch() {
			w.violate("busy: machine %s was destroyed with a job", r.machine)
		}
		if v := w.vm(r.machine); v != nil && v.exists() {
			v.goneAt = w.now
		} else {
			r.fails = r.fails || w.chance(0.5) // some clouds report an unknown name, and some do not
		}
	case opList:
		names := slices.Clone(foreignMachines)
		for _, v := range w.vms {
			if !w.now.Before(v.listedFrom) && (v.exists() || w.now.Sub(v.goneAt) < v.listedAfter) {
				names = append(names, v.name)
			}
		}
		r.output = strings.Join(names, "\n")
	}
}

func (w *world) vm(name string) *vm {
	if i := slices.IndexFunc(w.vms, func(v *vm) bool { return v.name == name }); i >= 0 {
		return w.vms[i]
	}
	return nil
}

// runWorkers does what the workers, the gateway and the leases do.
func (w *world) runWorkers() {
	for _, v := range w.vms {
		_, registered := w.state.Node(workerOf(v.name))
		switch {
		case !v.exists():
		case w.fault("vanished machine", 0.0005):
			v.goneAt = w.now
		case v.reachable(w.now) && w.fault("partition", 0.001):
			v.offlineAt, v.backAt = w.now, w.now.Add(w.upTo(200))
		case !registered && !v.joinsAt.IsZero() && w.now.After(v.joinsAt) && w.now.After(v.backAt):
			if v.joined = w.join(v.name, v.token, machineSize); !v.joined {
				v.joinsAt = time.Time{}
			}
		}
	}
	for n := range w.state.Nodes() {
		if n.Worker != nil {
			w.runWorker(n, w.vm(n.Name))
		}
	}
}

func (w *world) runWorker(n *fsm.Node, v *vm) {
	online := v != nil && v.reachable(w.now)
	if online && n.Paused == nil && (v.broken || w.fault("broken machine", 0.0005)) {
		v.broken = true
		w.must(fsm.Command{SetHealth: &fsm.SetHealth{Node: n.ID, Incarnation: n.Incarnation, Problem: "read-only"}})
	}

	for j := range w.state.Placed(n.ID) {
		a, _ := j.Current()
		switch ref := j.Ref(a); {
		case w.endings[ref].IsZero():
			w.endings[ref] = w.now.Add(w.upTo(90))
		case online && w.now.After(w.endings[ref]):
			w.finish(j, nil)
		case !online && (v == nil || w.now.Sub(v.goneAt) > 15*time.Second && w.now.Sub(v.offlineAt) > 15*time.Second):
			w.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: ref}})
		}
	}
	if online && n.Spent() && n.Placed == 0 && w.chance(0.1) {
		v.joinsAt = time.Time{}
		w.must(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: n.ID}})
	}
}
