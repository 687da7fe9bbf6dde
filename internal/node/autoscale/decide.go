package autoscale

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// plan is the outcome of one round.
type plan struct {
	commands []fsm.Command
	create   []*observedPool // one entry for each new machine
	tasks    []task          // list and destroy commands, which do not depend on the outcome of commands
	notices  []notice
}

// notice is a log message about a machine.
type notice struct {
	level                    slog.Level
	message, machine, reason string
}

// round holds the arguments and the result of one call of decide.
type round struct {
	state *fsm.State
	obs   *observations
	now   time.Time
	plan

	workers map[string][]*fsm.Node // by token ID
}

// decide computes one round. It is a pure function.
func decide(s *fsm.State, obs *observations, now time.Time) plan {
	r := &round{state: s, obs: obs, now: now, workers: make(map[string][]*fsm.Node)}
	if specs := r.specs(); !hasSpecs(s, specs) {
		return plan{commands: []fsm.Command{{SetPools: &fsm.SetPools{Pools: specs}}}}
	}
	for n := range s.Nodes() {
		if n.Worker != nil {
			r.workers[n.Worker.Token] = append(r.workers[n.Worker.Token], n)
		}
	}

	paused := s.UnconfirmedRestore() != ""
	var pools []*poolRound
	for _, stored := range s.Pools() {
		if !paused && (stored.Removed || stored.Spec.External) {
			r.abandon(stored)
		}
		if !stored.Removed {
			pools = append(pools, r.survey(stored))
		}
	}
	r.packQueue(pools)
	for _, p := range pools {
		if !paused && !p.External {
			p.shrink()
			p.endStarvation()
			p.grow()
			p.cleanUp()
		}
		p.report()
	}
	return r.plan
}

// specs returns the configured pools. An external pool gets the limits of its token.
func (r *round) specs() []fsm.PoolSpec {
	specs := make([]fsm.PoolSpec, len(r.obs.pools))
	for i, p := range r.obs.pools {
		specs[i] = p.PoolSpec
		if r.state.Version() < stateversion.SafeDefaults { // the command would wait for the end of a rolling upgrade
			specs[i].BillingPeriod = 0
		}

		if t, spec := r.externalToken(p.Pool), &specs[i]; t != nil {
			spec.Labels, spec.Repos, spec.Trust = t.Labels, t.Repos, t.Trust
			spec.Allow, spec.Ephemeral = t.Allow, t.Ephemeral
		}
	}
	return specs
}

// externalToken returns nil unless p is external and its token exists.
func (r *round) externalToken(p *Pool) *fsm.WorkerToken {
	if p.External {
		for t := range r.state.WorkerTokens() {
			if t.Name == p.Name {
				return t
			}
		}
	}
	return nil
}

func hasSpecs(s *fsm.State, specs []fsm.PoolSpec) bool {
	current := slices.DeleteFunc(slices.Clone(s.Pools()), func(p *fsm.Pool) bool { return p.Removed })
	return slices.EqualFunc(current, specs, func(p *fsm.Pool, spec fsm.PoolSpec) bool { return p.Spec.Equal(&spec) })
}

// abandon forgets the retired machines of a pool for which the leader has no commands. The others keep running jobs.
func (r *round) abandon(p *fsm.Pool) {
	for _, m := range p.Machines {
		if _, ok := r.state.WorkerToken(m.Token); !ok && len(r.workers[m.Token]) == 0 {
			r.change(fsm.ChangePool{Pool: p.Spec.Name, Forget: m.Name})
			r.log(slog.LevelWarn, "cannot destroy a machine; destroy it yourself", m.Name,
				"--pools-file has no commands for its pool")
		}
	}
}

func (r *round) change(c fsm.ChangePool) {
	r.commands = append(r.commands, fsm.Command{ChangePool: &c})
}

func (r *round) log(level slog.Level, message, machine, reason string) {
	r.notices = append(r.notices, notice{level, message, machine, reason})
}

// poolRound is the part of a round that concerns one pool.
type poolRound struct {
	*round
	*observedPool
	stored   *fsm.Pool
	expected *fsm.Node // see fsm.Pool.Node
	status   fsm.PoolStatus

	usable  []machine // starting, or able to run jobs; the oldest first
	retired []machine // at the start of the round

	finishing int // machines that have a job, but get no others
	leaving   int // machines that have no job and get none, including the retired ones

	room   int // how many machines may be requested now
	wanted int // new machines that the queue needs, up to room
	unmet  int // those beyond room

	hasJobs bool // the packing has seen a job that the pool can run
	starves bool // the first of them has waited long, and no node may run it
}

// survey retires the machines of a pool that are of no use, and sorts the others.
func (r *round) survey(stored *fsm.Pool) *poolRound {
	p := &poolRound{
		round: r, observedPool: r.obs.pool(stored.Spec.Name),
		stored: stored, expected: stored.Node(), status: stored.Status,
	}
	p.status.Demand, p.status.CleanupError = 0, ""
	if p.External {
		p.surveyExternal()
		return p
	}
	for _, record := range stored.Machines {
		m := machine{Machine: record}
		m.token, _ = r.state.WorkerToken(m.Token)
		if workers := r.workers[m.Token]; len(workers) > 0 {
			m.worker = workers[0]
		}
		p.surveyMachine(m)
	}
	p.room = p.newMachineLimit(len(stored.Machines) + p.adoptUnknown())
	return p
}

func (p *poolRound) surveyExternal() {
	token := p.externalToken(p.Pool)
	if token == nil {
		if p.status.Error == "" {
			p.status.FailedAt = p.now.UTC()
		}
		p.status.Error = fmt.Sprintf("the pool has no commands, so it requires a worker token named %s; "+
			"create it with `narwhal workers token add %[1]s`", p.Name)
		return
	}
	workers := p.workers[token.ID()]
	for _, n := range workers {
		m := machine{worker: n}
		if m.busy() {
			p.status.Demand++
		}
		if p.takesJobs(n) {
			p.usable = append(p.usable, m)
		}
	}
	p.room = max(0, p.Max-len(workers))
}

// A pool in which machines fail waits before it requests another. After probeAfter failures in a row, it starts one at a
// time until one has joined.
const (
	firstRetry = 5 * time.Second
	maxRetry   = 5 * time.Minute
	probeAfter = 3
)

// retryDelay returns the delay after the given number of consecutive failures.
func retryDelay(failures int) time.Duration {
	return min(firstRetry<<min(max(failures-1, 0), 10), maxRetry)
}

func (p *poolRound) newMachineLimit(existing int) int {
	room := max(0, p.Max-existing)
	switch waited := p.now.Sub(p.status.FailedAt); {
	case p.status.Failures > 0 && waited.Abs() < retryDelay(p.status.Failures): // the last leader's clock may be ahead
		return 0
	case p.status.Failures < probeAfter:
		return room
	case slices.ContainsFunc(p.usable, func(m machine) bool { return p.obs.starting[m.Name] }):
		return 0
	}
	return min(room, 1)
}

// grow requests the machines that the queue and the minimum need. It records only as many as it can create at once, so
// that a machine's request time is also the start of its create command.
func (p *poolRound) grow() {
	n := max(p.wanted, p.Min-len(p.usable)-p.finishing)
	for range min(n, p.room, p.Parallel-countRunning(p.creates)) {
		p.create = append(p.create, p.observedPool)
	}
}

// shrink retires the machines that the queue does not need, and drains busy ones beyond the maximum.
func (p *poolRound) shrink() {
	// At the maximum, a machine that is bound to one trust level must not keep the jobs of another waiting.
	displace := min(p.unmet, p.unmet+len(p.stored.Machines)-p.Max) - p.leaving
	var kept []machine
	for i, m := range p.usable {
		count := len(kept) + len(p.usable) - i
		switch unneeded := !m.busy() && !m.needed; {
		case unneeded && count > p.Max:
			p.retire(m, "the pool is above its maximum")
		case unneeded && m.worker != nil && displace > 0:
			p.retire(m, "the waiting jobs need another machine")
			displace--
		case unneeded && m.worker != nil && count > p.Min && p.idleTooLong(m):
			p.retire(m, "it is idle")
		default:
			kept = append(kept, m)
		}
	}
	p.usable = kept[:min(len(kept), p.Max)]
	for _, m := range kept[len(p.usable):] {
		if m.worker == nil {
			p.retire(m, "the pool is above its maximum")
			continue
		}
		p.drain(m, "the pool is above its maximum")
	}
}

// billingMargin is the time for destroying a machine before its next billing period begins.
const billingMargin = 5 * time.Minute

// idleTooLong reports whether a machine has had no job for the pool's idle time, and its paid time is nearly over.
func (p *poolRound) idleTooLong(m machine) bool {
	if period := p.BillingPeriod; period > 0 {
		paid := period - p.now.Sub(m.RequestedAt).Abs()%period
		if paid > min(billingMargin, period/4) {
			return false
		}
	}

	return m.idleFor(p.now) >= p.Idle
}

// endStarvation drains the machine with the fewest jobs, unless another is already ending. Otherwise, later jobs of the
// machines' trust levels could keep them busy forever.
func (p *poolRound) endStarvation() {
	if !p.starves || p.leaving+p.finishing > 0 || len(p.stored.Machines) > p.Max {
		return
	}
	joined := slices.DeleteFunc(slices.Clone(p.usable), func(m machine) bool { return m.worker == nil })
	if len(joined) > 0 {
		m := slices.MinFunc(joined, func(a, b machine) int { return a.worker.Placed - b.worker.Placed })
		p.drain(m, "the next job has another trust level")
	}
}

func (p *poolRound) drain(m machine, reason string) {
	drain := &fsm.DrainNode{Node: m.worker.ID, Drain: true, By: fsm.ByCluster}
	p.commands = append(p.commands, fsm.Command{DrainNode: drain})
	p.log(slog.LevelInfo, "draining a machine", m.Name, reason)
}

func (p *poolRound) report() {
	p.status.Demand += p.wanted + p.unmet
	for _, m := range p.usable {
		if m.needed && !m.busy() {
			p.status.Demand++
		}
	}
	if p.status != p.stored.Status {
		p.change(fsm.ChangePool{Pool: p.Name, Status: &p.status})
	}
}
