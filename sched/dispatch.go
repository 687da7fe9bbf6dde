package sched

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/link"
)

// States provides the latest replicated state.
type States interface {
	// Watch returns the latest state and a channel that is closed when a newer one is published.
	Watch() (*fsm.State, <-chan struct{})
}

// Proposer appends commands to the Raft log and waits until they are applied. A rejected command has its error in
// its Result. The returned error is a failure of the Raft log.
type Proposer interface {
	ProposeAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error)
}

// Membership reports which nodes have permanently left the cluster.
type Membership interface {
	// Departed returns the nodes that have announced their departure, and a channel that is closed on the next
	// change.
	Departed() ([]fsm.NodeID, <-chan struct{})
}

// Config configures a Dispatcher. All fields except the durations, Knock and ClusterTime are required.
type Config struct {
	States     States
	Proposer   Proposer
	Membership Membership
	Now        func() time.Time // wall clock with a monotonic reading
	Log        *slog.Logger
	Suspect    time.Duration // silence after which a node gets no new jobs; 0 means link.DefaultSuspect
	Lost       time.Duration // silence after which its attempts are lost; 0 means link.DefaultLost
	// Restart is how long container attempts stay on a silent node whose narwhal process has stopped but whose host
	// is still up. Knock probes a node's host and reports whether it responds and whether it refuses connections. If
	// Knock is nil, no host is probed.
	Restart time.Duration
	Knock   func(ctx context.Context, id fsm.NodeID) (reachable, refused bool)
	// StepDown is how long this node may keep acting as the leader after it has lost its majority.
	StepDown time.Duration
	// UnknownLease is the lease to assume for a node of an earlier release, which neither reports its own nor accepts
	// the leader's. 0 means Lost.
	UnknownLease time.Duration
	// UnknownStateVersion is the state version to assume for a node that reports none. A node gets no jobs while its
	// version is below the state's. 0 exempts such nodes.
	UnknownStateVersion uint

	// ClusterTime is the clock of the times in the state, if that can differ from Now.
	ClusterTime func() time.Time
}

// Dispatcher is the leader's side of every node's stream, and the loop that places jobs. It rejects streams while
// this node is not the leader.
type Dispatcher struct {
	cfg Config

	mu          sync.Mutex
	term        *term // nil unless this node is the leader
	lastSilence SilenceReport
}

// NewDispatcher returns a Dispatcher. It starts no goroutines.
func NewDispatcher(cfg Config) *Dispatcher {
	if cfg.Suspect == 0 {
		cfg.Suspect = link.DefaultSuspect
	}
	if cfg.Lost == 0 {
		cfg.Lost = link.DefaultLost
	}
	return &Dispatcher{cfg: cfg}
}

// Lead dispatches jobs until ctx is done, which must happen when leadership is lost. It returns after all its
// goroutines have ended. Calls must not overlap.
func (d *Dispatcher) Lead(ctx context.Context) error {
	s, _ := d.cfg.States.Watch()
	now := d.cfg.Now()
	leases := NewLeases(s, d.cfg.Suspect, d.cfg.Lost, now)
	leases.SetRestartGrace(d.cfg.Restart)
	leases.inheritGrants(s, d.cfg.StepDown, d.cfg.UnknownLease, now)
	d.mu.Lock()
	leases.Inherit(d.lastSilence, now)
	d.mu.Unlock()
	t := newTerm(leases, now)
	t.clusterTime = d.cfg.ClusterTime
	t.streams.Go(func() { t.runPauseDetector(d.cfg.Now) })
	t.streams.Go(func() { t.wakeSessions(d.cfg.States) })
	ctx, cancel := context.WithCancel(ctx)
	t.streams.Go(func() { d.recordLeaseBound(ctx, t) })
	if d.cfg.Knock != nil {
		t.streams.Go(func() { d.probeHosts(ctx, t) })
	}
	d.setTerm(t)
	err := d.loop(ctx, t)
	cancel()
	d.setTerm(nil)
	t.close()
	return err
}

// ObserveSilence records the leader's list of silent nodes. Call it for each heartbeat response that this node
// receives.
func (d *Dispatcher) ObserveSilence(silent map[fsm.NodeID]time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lastSilence = SilenceReport{At: d.cfg.Now(), Silent: silent}
}

func (d *Dispatcher) setTerm(t *term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.term = t
}

// maxIdleWait limits how long the loop sleeps, so that it notices a step of the wall clock that makes something due.
const maxIdleWait = time.Minute

// A round is occasionally rejected because of a concurrent change, such as a cancellation. Retrying a round that is
// always rejected would fill the Raft log at disk speed, so the loop backs off after maxRejectedRounds.
const (
	maxRejectedRounds = 3
	rejectBackoff     = time.Second
)

// pauseAfter returns how long the loop waits after a round that took d. In a large cluster, the state changes faster than
// rounds complete. The pause makes one round handle several changes, and leaves the CPU to Raft and the streams.
func pauseAfter(d time.Duration) time.Duration {
	const negligible, longest = time.Millisecond, 25 * time.Millisecond
	if d < negligible {
		return 0
	}
	return min(4*d, longest)
}

func sleep(ctx context.Context, d time.Duration) {
	if d > 0 {
		backoff.Sleep(ctx, d)
	}
}

// loop runs a scheduling round whenever the state or the set of live nodes changes, or a deadline passes.
func (d *Dispatcher) loop(ctx context.Context, t *term) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	rejected := 0 // consecutive rounds in which every command was rejected
	for ctx.Err() == nil {
		state, stateChanged := d.cfg.States.Watch()
		departed, membersChanged := d.cfg.Membership.Departed()
		fleetChanged := t.fleetChanged() // before deciding, so that no change is missed
		now := d.cfg.Now()
		commands, due := t.decide(state, departed, now)
		pause := pauseAfter(d.cfg.Now().Sub(now))
		if len(commands) > 0 {
			accepted, err := d.propose(ctx, commands)
			if err != nil {
				return err
			}
			if rejected++; accepted {
				rejected = 0
			}
			if rejected >= maxRejectedRounds {
				pause = rejectBackoff
			}
			sleep(ctx, pause)
			continue
		}
		wait := maxIdleWait
		if !due.IsZero() {
			wait = min(wait, due.Sub(now))
		}
		timer.Reset(wait)
		sleep(ctx, pause)
		select {
		case <-stateChanged:
		case <-membersChanged:
		case <-fleetChanged:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// propose submits one round's commands, in one Raft log entry if they fit, and reports whether any was accepted.
func (d *Dispatcher) propose(ctx context.Context, commands []fsm.Command) (accepted bool, err error) {
	results, err := d.cfg.Proposer.ProposeAll(ctx, commands)
	if err != nil {
		if ctx.Err() != nil {
			return false, nil
		}
		return false, fmt.Errorf("dispatch: %w", err)
	}
	for i, r := range results {
		accepted = accepted || r.Err == nil
		if r.Err != nil {
			// A concurrent change, such as a cancellation, came first. The next round sees it.
			d.cfg.Log.Debug("scheduler command rejected", "command", commands[i], "reason", r.Err)
		}
	}
	return accepted, nil
}

func (t *term) decide(s *fsm.State, departed []fsm.NodeID, now time.Time) (commands []fsm.Command, due time.Time) {
	t.mu.Lock()
	t.leases.deleteRemoved(s, now)
	fleet, lost, due := t.leases.Fleet(now), t.leases.Lost(s, now), t.leases.Next(now)
	t.mu.Unlock()

	wall := now
	if t.clusterTime != nil {
		wall = t.clusterTime()
	}

	overdue, nextTimeout := t.timeouts.Overdue(s, now)
	move, nextDrain := t.evictions.Due(s, wall, now)
	obs := Observations{Fleet: fleet, Lost: lost, Overdue: overdue, Move: move, Departed: departed}
	commands, nextDue := Decide(s, obs, t.calendar, wall)
	if !nextDue.IsZero() {
		nextDue = now.Add(nextDue.Sub(wall))
	}
	return commands, earliest(due, nextTimeout, nextDrain, nextDue)
}

// earliest returns the earliest non-zero time, or zero if there is none.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if first.IsZero() || !t.IsZero() && t.Before(first) {
			first = t
		}
	}
	return first
}

// Observations holds what the leader has observed outside the replicated state.
type Observations struct {
	Fleet    Fleet
	Lost     []fsm.LoseAttempt // from Leases
	Overdue  []fsm.Command     // from TimeoutTracker
	Move     []fsm.MoveAttempt // from Evictions
	Departed []fsm.NodeID
}

// Decide computes one scheduling round. It is a pure function. It returns the commands of the first of these phases
// that has any:
//   - lost attempts and departed nodes;
//   - moves off drained nodes, timeouts and due schedules;
//   - cancellations of delayed jobs that later work has replaced;
//   - job placements, and changes of health.
//
// due is the next time at which a retry or a schedule becomes due.
func Decide(s *fsm.State, obs Observations, calendar *Calendar, now time.Time) (commands []fsm.Command, due time.Time) {
	for i := range obs.Lost {
		commands = append(commands, fsm.Command{LoseAttempt: &obs.Lost[i]})
	}
	for _, id := range obs.Departed {
		commands = append(commands, removeNode(s, id)...)
	}
	if len(commands) > 0 {
		return commands, time.Time{} // later phases need the state after these commands
	}
	for i := range obs.Move {
		commands = append(commands, fsm.Command{MoveAttempt: &obs.Move[i]})
	}
	commands = append(commands, obs.Overdue...)
	fire, nextFire := calendar.Due(s, now)
	for i := range fire {
		commands = append(commands, fsm.Command{FireSchedule: &fire[i]})
	}
	if len(commands) > 0 {
		return commands, time.Time{}
	}
	place, r := runRound(s, obs.Fleet, now)
	if commands = replaceDelayed(s, &r.queue, place); len(commands) > 0 {
		return commands, time.Time{}
	}

	commands, nextCancel := cancelBeforeClosing(s, now)
	if len(commands) > 0 {
		return commands, time.Time{}
	}

	for i := range place {
		commands = append(commands, fsm.Command{AssignJob: &place[i]})
	}

	health, nextResume := healthChanges(s, obs.Fleet, now)
	return append(commands, health...), earliest(r.due, nextFire, nextResume, nextCancel)
}

// removeNode returns the commands that remove a departed node: first they declare its attempts lost, then they
// delete the node.
func removeNode(s *fsm.State, id fsm.NodeID) []fsm.Command {
	if _, ok := s.Node(id); !ok {
		return nil
	}
	var out []fsm.Command
	for j := range s.Placed(id) {
		a, _ := j.Current()
		out = append(out, fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: j.Ref(a), Message: "its node has left the cluster"}})
	}
	return append(out, fsm.Command{RemoveNode: &fsm.RemoveNode{Node: id}})
}

// Why returns, for each job, the reasons why it is not starting. It returns link.ErrNotLeader on other nodes,
// because only the leader knows which nodes are live.
func (d *Dispatcher) Why(ids ...fsm.JobID) ([][]fsm.Reason, error) {
	t, err := d.current()
	if err != nil {
		return nil, err
	}
	s, _ := d.cfg.States.Watch()
	jobs := make([]*fsm.Job, len(ids))
	for i, id := range ids {
		j, ok := s.Job(id)
		if !ok {
			return nil, fmt.Errorf("job %s: %w", id, fsm.ErrUnknownJob)
		}
		jobs[i] = j
	}
	now := d.cfg.Now()
	t.mu.Lock()
	fleet := t.leases.Fleet(now)
	t.mu.Unlock()
	return Why(s, fleet, now, jobs...), nil
}

// Loads returns the load that each connected node reported in its last heartbeat.
func (d *Dispatcher) Loads() (map[fsm.NodeID]link.Load, error) {
	t, err := d.current()
	if err != nil {
		return nil, err
	}
	return t.loads(d.cfg.Now()), nil
}

func (d *Dispatcher) current() (*term, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term == nil {
		return nil, link.ErrNotLeader
	}
	return d.term, nil
}
