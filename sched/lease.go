package sched

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Leases tracks which nodes are live. Heartbeats renew a node's lease. A silent node first becomes suspect and gets
// no new jobs. It then becomes lost, and its attempts run elsewhere. Leases exist only in the leader's memory; the
// Raft log has only a bound on their length. A new leader restarts them, except for the silence that the previous
// leader reported.
//
// Leases takes the time as an argument. It is not safe for concurrent use.
type Leases struct {
	suspect, lost time.Duration
	restart       time.Duration
	nodes         map[fsm.NodeID]*lease
	grants
}

type lease struct {
	lastSeen time.Time // time of the last hello or heartbeat known to this leader
	// renewed is the latest time at which any leader may have renewed the lease that the node tracks locally. The
	// node needs that lease to run jobs with on_node_loss: fail. The previous leader may have renewed it until this
	// term began.
	renewed time.Time
	// stoppedBy is when the node has stopped such jobs under every lease that it may hold. It is later than the end of
	// this leader's timeout if the node or an earlier leader has a longer one.
	stoppedBy           time.Time
	ownLost, fenceGrace time.Duration // from the hello
	// hostSeen is when the host last responded to a probe. It is set only if the host has refused a connection since
	// the last heartbeat. A refusal means that narwhal has stopped but the host is up. If the port later accepts
	// connections, narwhal is restarting.
	hostSeen     time.Time
	incarnation  uint64
	connected    bool
	mirrors      map[string]bool
	images       map[string]bool
	full         bool
	problem      string
	noExec       bool
	reserved     bool
	stateVersion uint
}

// NewLeases starts a lease at now for every node in the state, so that a new leader gives each node the full time to
// connect.
func NewLeases(s *fsm.State, suspect, lost time.Duration, now time.Time) *Leases {
	l := &Leases{suspect: suspect, lost: lost, nodes: make(map[fsm.NodeID]*lease)}
	for n := range s.Nodes() {
		l.nodes[n.ID] = &lease{lastSeen: now, renewed: now, incarnation: n.Incarnation}
	}
	return l
}

// SetRestartGrace sets how long, from a node's last heartbeat, Lost waits for narwhal to restart on a host that is
// still up. It applies only to attempts that survive a restart.
func (l *Leases) SetRestartGrace(restart time.Duration) { l.restart = restart }

// ObserveProbe records that a node's host responded to a probe. refused is true if it refused the connection, which
// means that narwhal is not running.
func (l *Leases) ObserveProbe(id fsm.NodeID, refused bool, now time.Time) {
	if n, ok := l.nodes[id]; ok && (refused || n.hostSeen.After(n.lastSeen)) {
		n.hostSeen = now
	}
}

// hostDeadline returns when a host that has stopped responding counts as down. It has been probed several times by
// then.
func (l *Leases) hostDeadline(n *lease) time.Time { return n.hostSeen.Add(l.lost / 2) }

// ToProbe returns the silent, disconnected nodes that are still within the restart grace period. Their hosts should
// be probed.
func (l *Leases) ToProbe(now time.Time) (out []fsm.NodeID) {
	for _, id := range l.silentFor(l.lost/2, now) {
		n := l.nodes[id]
		if silent := now.Sub(n.lastSeen); !n.connected && silent > l.lost/2 && silent < l.restart {
			out = append(out, id)
		}
	}
	return out
}

// silentFor returns the nodes that have been silent for at least d, sorted by ID.
func (l *Leases) silentFor(d time.Duration, now time.Time) (ids []fsm.NodeID) {
	for id, n := range l.nodes {
		if now.Sub(n.lastSeen) >= d {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// deleteRemoved deletes the expired leases of nodes that have left the state.
func (l *Leases) deleteRemoved(s *fsm.State, now time.Time) {
	for id, n := range l.nodes {
		if n.connected || now.Sub(n.lastSeen) < l.lost || now.Before(n.stoppedBy) {
			continue
		}
		if _, ok := s.Node(id); !ok {
			delete(l.nodes, id)
		}
	}
}

// changesPresence reports whether a heartbeat may change whether its node gets jobs. That includes every late one,
// because a concurrent round may read the clock later and find the node suspect.
func (l *Leases) changesPresence(id fsm.NodeID, b *link.Beat, now time.Time) bool {
	n, ok := l.nodes[id]
	if !ok {
		return false
	}

	healthChanged := n.full != b.Load.DiskFull || n.problem != b.Load.Problem || n.noExec != b.Load.NoExec
	return healthChanged || now.Sub(n.lastSeen) >= l.suspect/2
}

// Inherit continues the timeouts in the previous leader's report. A node that was already silent keeps only the rest
// of its lease, but always enough time to connect. That time is longer if many are silent, as they are when one
// election follows another.
func (l *Leases) Inherit(report SilenceReport, now time.Time) {
	const perNode = 20 * time.Millisecond
	connectTime := min(max(l.lost/4, time.Duration(len(report.Silent))*perNode), l.lost)
	for id, n := range l.nodes {
		n.lastSeen = now.Add(-min(report.silentFor(id, now, l.suspect), l.lost-connectTime))
	}
}

// Hello starts the lease of a node that has opened a stream.
func (l *Leases) Hello(h *link.Hello, now time.Time) {
	l.nodes[h.Node.ID] = &lease{
		lastSeen: now, renewed: now, incarnation: h.Node.Incarnation, connected: true,
		mirrors: stringSet(h.Have), images: imageSet(h.Images), full: h.DiskFull, reserved: len(h.Node.ReservedFor) > 0,
		stoppedBy: l.earlierGrants(h), ownLost: h.Lost, fenceGrace: h.FenceGrace, stateVersion: h.StateVersion,
		problem: h.Problem, noExec: h.NoExec,
	}
}

// Beat renews a node's lease.
func (l *Leases) Beat(id fsm.NodeID, b *link.Beat, now time.Time) {
	n, ok := l.nodes[id]
	if !ok {
		return
	}
	n.lastSeen, n.renewed = now, now
	n.stoppedBy = latest(n.stoppedBy, now.Add(l.stopTime(n)))
	n.full = b.Load.DiskFull
	n.problem = b.Load.Problem
	n.noExec = b.Load.NoExec
	if b.Have != nil {
		n.mirrors = stringSet(b.Have)
	}
	if b.Images != nil {
		n.images = imageSet(b.Images)
	}
}

// Disconnected records that a node's stream has ended. Its lease continues, because it may reconnect.
func (l *Leases) Disconnected(id fsm.NodeID) {
	if n, ok := l.nodes[id]; ok {
		n.connected = false
	}
}

// Fleet returns the current presence of each node. The caller may modify the returned map.
func (l *Leases) Fleet(now time.Time) Fleet {
	f := make(Fleet, len(l.nodes))
	for id, n := range l.nodes {
		f[id] = Presence{
			Incarnation: n.incarnation, Have: n.mirrors, Images: n.images, Full: n.full, StateVersion: n.stateVersion,
			Connected: n.connected && now.Sub(n.lastSeen) < l.suspect, Reserved: n.reserved, problem: n.problem,
			noExec: n.noExec,
		}
	}
	return f
}

// Silent returns the nodes that have missed a heartbeat, and how long each has been silent. The leader sends the
// result to the other nodes in case one of them becomes the next leader. Nodes that were lost long ago are omitted,
// because their jobs have already been rescheduled.
func (l *Leases) Silent(now time.Time) map[fsm.NodeID]time.Duration {
	var out map[fsm.NodeID]time.Duration
	for id, n := range l.nodes {
		silent, threshold := now.Sub(n.lastSeen), l.suspect/2
		if !n.connected {
			threshold = l.suspect / 6 // a live node reconnects immediately
		}
		if silent < threshold || silent > max(2*l.lost, l.restart) {
			continue
		}
		if out == nil {
			out = make(map[fsm.NodeID]time.Duration)
		}
		out[id] = silent
	}
	return out
}

// Lost returns the attempts on nodes whose lease has expired. The attempt of an exclusive job is returned only once
// its node must have stopped it, regardless of which leader last renewed the node's lease.
func (l *Leases) Lost(s *fsm.State, now time.Time) []fsm.LoseAttempt {
	var out []fsm.LoseAttempt
	for _, id := range l.silentFor(l.lost, now) {
		n := l.nodes[id]
		silent, mayRun := now.Sub(n.lastSeen), now.Sub(n.renewed) < l.lost || now.Before(n.stoppedBy)
		restarting := silent < l.restart && n.hostSeen.After(n.lastSeen) && now.Before(l.hostDeadline(n))
		for j := range s.Placed(id) {
			a, _ := j.Current()
			if j.Exclusive() && mayRun || !j.Exclusive() && restarting && survivesRestart(s, j, a) {
				continue
			}
			if j.AwaitsSilentNode() {
				continue
			}
			out = append(out, fsm.LoseAttempt{Ref: j.Ref(a), Message: lossMessage(s, id, silent), IfPreparing: a.Preparing})
		}
	}
	return out
}

// lossMessage says why a node's lease has expired. The leader accepts no heartbeat from a revoked worker.
func lossMessage(s *fsm.State, id fsm.NodeID, silent time.Duration) string {
	if n, ok := s.Node(id); ok && n.Worker != nil {
		if _, valid := s.WorkerToken(n.Worker.Token); !valid {
			return "its worker's token was revoked"
		}
	}
	return "no heartbeat from its node for " + silent.Round(time.Second).String()
}

// survivesRestart reports whether an attempt keeps running, and is still wanted, while the narwhal process on its
// node is down.
func survivesRestart(s *fsm.State, j *fsm.Job, a fsm.Attempt) bool {
	n, ok := s.Node(a.Node)
	return ok && n.Executor == "docker" && j.Kind == fsm.KindRun && !a.StartedAt.IsZero() && j.CanceledBy == "" && a.Moved == ""
}

// Next returns the earliest time at which a node becomes suspect or lost, or zero if there is none.
func (l *Leases) Next(now time.Time) time.Time {
	var next time.Time
	for _, n := range l.nodes {
		for _, at := range []time.Time{
			n.lastSeen.Add(l.suspect), n.lastSeen.Add(l.lost), n.renewed.Add(l.lost), n.lastSeen.Add(l.restart),
			l.hostDeadline(n), n.stoppedBy,
		} {
			if at.After(now) && (next.IsZero() || at.Before(next)) {
				next = at
			}
		}
	}
	return next
}

func imageSet(names []string) map[string]bool {
	m := make(map[string]bool, len(names))
	for _, n := range names {
		m[pipeline.ImageName(n)] = true
	}
	return m
}

func stringSet(names []string) map[string]bool {
	m := make(map[string]bool, len(names))
	for _, n := range names {
		m[n] = true
	}
	return m
}
