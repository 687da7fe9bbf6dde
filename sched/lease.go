package sched

import (
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Leases is the leader's knowledge of which nodes are there. A node's heartbeats
// keep its lease; without them it is suspect, and gets no new job, then lost,
// and its attempts run elsewhere. Leases live in the leader's memory and are never
// in the log: a new leader starts them afresh, but for what it was told by the one
// before it.
//
// It is pure: the time is an argument. It is not for concurrent use.
type Leases struct {
	suspect, lost time.Duration
	restart       time.Duration
	nodes         map[fsm.NodeID]*lease
}

type lease struct {
	lastSeen time.Time // when its last hello or beat came, as far as this leader knows
	// answered is when a leader last may have renewed the node's own lease, on which
	// jobs with on_node_loss: fail run there. Another leader may have, until this one began.
	renewed time.Time
	// there is when its machine said last that it is there, since it has said that nothing listens:
	// narwhal had ended, and the machine had not. A port that takes connections after that is
	// narwhal's next start.
	hostSeen    time.Time
	incarnation uint64
	connected   bool
	have        map[string]bool
	images      map[string]bool
	full        bool
}

// NewLeases starts a lease for every node that the state places jobs on, counted
// from now: a new leader gives each the whole time to say hello.
func NewLeases(s *fsm.State, suspect, lost time.Duration, now time.Time) *Leases {
	l := &Leases{suspect: suspect, lost: lost, nodes: make(map[fsm.NodeID]*lease)}
	for n := range s.Nodes() {
		l.nodes[n.ID] = &lease{lastSeen: now, renewed: now, incarnation: n.Incarnation}
	}
	return l
}

// Wait has Lost give jobs that go on without their node's narwhal this long for its restart,
// counted like the lease. Others are not waited for.
func (l *Leases) SetRestartGrace(restart time.Duration) { l.restart = restart }

// Answered notes that a node's machine is there, and whether it refuses connections since
// narwhal is not.
func (l *Leases) ObserveProbe(id fsm.NodeID, refused bool, now time.Time) {
	if n, ok := l.nodes[id]; ok && (refused || n.hostSeen.After(n.lastSeen)) {
		n.hostSeen = now
	}
}

// thereUntil is when a machine that says nothing any more counts as gone: it has been asked
// several times by then.
func (l *Leases) hostDeadline(n *lease) time.Time { return n.hostSeen.Add(l.lost / 2) }

// Absent lists the nodes that are silent without being lost for good: whether their machines
// are there is worth a question.
func (l *Leases) ToProbe(now time.Time) (out []fsm.NodeID) {
	for _, id := range slices.Sorted(maps.Keys(l.nodes)) {
		n := l.nodes[id]
		if silent := now.Sub(n.lastSeen); !n.connected && silent > l.lost/2 && silent < l.restart {
			out = append(out, id)
		}
	}
	return out
}

// Recall has a new leader go on counting from what the one before told: a node that was
// silent has what is left of its lease, and in any case the time that it takes to dial.
func (l *Leases) Inherit(report SilenceReport, now time.Time) {
	dial := l.lost / 4
	for id, n := range l.nodes {
		n.lastSeen = now.Add(-min(report.silentFor(id, now, l.suspect), l.lost-dial))
	}
}

// Hello starts a node's lease: it has a stream.
func (l *Leases) Hello(h *link.Hello, now time.Time) {
	l.nodes[h.Node.ID] = &lease{
		lastSeen: now, renewed: now, incarnation: h.Node.Incarnation, connected: true,
		have: set(h.Have), images: imageSet(h.Images), full: h.DiskFull,
	}
}

// Beat keeps a node's lease.
func (l *Leases) Beat(id fsm.NodeID, b *link.Beat, now time.Time) {
	n, ok := l.nodes[id]
	if !ok {
		return
	}
	n.lastSeen, n.renewed = now, now
	n.full = b.Load.DiskFull
	if b.Have != nil {
		n.have = set(b.Have)
	}
	if b.Images != nil {
		n.images = imageSet(b.Images)
	}
}

// Gone notes that a node's stream has ended. Its lease runs on: it may dial
// again.
func (l *Leases) Disconnected(id fsm.NodeID) {
	if n, ok := l.nodes[id]; ok {
		n.connected = false
	}
}

// Fleet is who may get jobs now. What it returns is the caller's.
func (l *Leases) Fleet(now time.Time) Fleet {
	f := make(Fleet, len(l.nodes))
	for id, n := range l.nodes {
		f[id] = Presence{
			Incarnation: n.incarnation, Have: n.have, Images: n.images, Full: n.full,
			Connected: n.connected && now.Sub(n.lastSeen) < l.suspect,
		}
	}
	return f
}

// Silent is what other nodes are told, for when one of them leads: who should have been
// heard by now, and for how long it has not. One that was lost long ago is left out: what it
// ran is elsewhere.
func (l *Leases) Silent(now time.Time) map[fsm.NodeID]time.Duration {
	var out map[fsm.NodeID]time.Duration
	for id, n := range l.nodes {
		silent, threshold := now.Sub(n.lastSeen), l.suspect/2
		if !n.connected {
			threshold = l.suspect / 6 // a node that lives dials again at once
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

// Lost lists the attempts whose node's lease has run out. A job that must not run twice at
// a time is lost only when its node has ended it by itself, whichever leader that heard last.
func (l *Leases) Lost(s *fsm.State, now time.Time) []fsm.LoseAttempt {
	var out []fsm.LoseAttempt
	for _, id := range slices.Sorted(maps.Keys(l.nodes)) {
		n := l.nodes[id]
		silent, sinceRenewal := now.Sub(n.lastSeen), now.Sub(n.renewed)
		if silent < l.lost {
			continue
		}
		restarting := silent < l.restart && n.hostSeen.After(n.lastSeen) && now.Before(l.hostDeadline(n))
		for j := range s.Placed(id) {
			a, _ := j.Current()
			if exclusive(j) && sinceRenewal < l.lost || !exclusive(j) && restarting && survivesRestart(s, j, a) {
				continue
			}
			out = append(out, fsm.LoseAttempt{
				Ref: j.Ref(a), Message: "no heartbeat from its node for " + silent.Round(time.Second).String(),
			})
		}
	}
	return out
}

// outlives reports whether an attempt goes on while narwhal's process on its node is away, and
// is to.
func survivesRestart(s *fsm.State, j *fsm.Job, a fsm.Attempt) bool {
	n, ok := s.Node(a.Node)
	return ok && n.Executor == "docker" && j.Kind == fsm.KindRun && !a.StartedAt.IsZero() && j.CanceledBy == "" && a.Moved == ""
}

// exclusive reports whether the job must never run twice at a time.
func exclusive(j *fsm.Job) bool {
	return j.Spec != nil && j.Spec.OnNodeLoss == pipeline.NodeLossFail
}

// Next is the earliest time at which a node turns suspect or lost; zero where
// none will.
func (l *Leases) Next(now time.Time) time.Time {
	var next time.Time
	for _, n := range l.nodes {
		for _, at := range []time.Time{n.lastSeen.Add(l.suspect), n.lastSeen.Add(l.lost), n.renewed.Add(l.lost), n.lastSeen.Add(l.restart), l.hostDeadline(n)} {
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

func set(names []string) map[string]bool {
	m := make(map[string]bool, len(names))
	for _, n := range names {
		m[n] = true
	}
	return m
}
