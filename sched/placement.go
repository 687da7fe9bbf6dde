package sched

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Presence is what the leader knows about a node in addition to the replicated state.
type Presence struct {
	Incarnation  uint64
	Connected    bool            // the node has a stream and a recent heartbeat
	Have         map[string]bool // repositories that the node has a mirror of
	Images       map[string]bool // the node's local images, by pipeline.ImageName
	Full         bool            // the node's disk is full, so it accepts no jobs
	Reserved     bool            // the node's hello has a ReservedFor
	StateVersion uint            // the newest state version that the node supports; 0 if it is not to be checked

	problem string // see link.Load.Problem
	noExec  bool   // see link.Load.NoExec
}

// outdated reports whether the node is too old for the state, so that it would ignore settings of its jobs. That
// happens to a node without the Raft log that was offline when the version was raised.
//
// The version is raised without waiting for workers, so those of every release stay usable. They plan no builds, and
// get only jobs that are safe without the newer fields; see requiredVersion.
func (p Presence) outdated(s *fsm.State, n *fsm.Node) bool {
	required := s.Version()
	if n.ID.IsWorker() {
		required = stateversion.Outcomes
	}
	return lacksVersion(p.StateVersion, required)
}

// available reports whether the node is connected and accepts jobs.
func (p Presence) available(s *fsm.State, n *fsm.Node) bool {
	live := p.Connected && p.Incarnation == n.Incarnation
	return live && !n.Drained && n.Paused == nil && !p.Full && !p.outdated(s, n) && !p.awaitsReservation(n)
}

// Fleet holds the presence of each node. It exists only in the leader's memory.
type Fleet map[fsm.NodeID]Presence

const (
	// plansPerNode limits the concurrent plan jobs on a node. They reserve no resources, but each may run a fetch.
	plansPerNode = 8
	// starveAfter is how long a job that fits an idle node waits before a node is reserved for it. Until then,
	// smaller jobs can overtake it.
	starveAfter = 30 * time.Second
	// These weights adjust a node's load, which is between 0 and 1. Having the repository's mirror, having all images
	// and having all caches are each worth a quarter of a node. A node on which the job had an infrastructure failure is
	// chosen only as a last resort.
	repoBonus         = 0.25
	imageBonus        = 0.25
	cacheBonus        = 0.25
	failedHerePenalty = 3
	// emptyMachineScore, less the load of a removable machine, is more than the load of any other node.
	emptyMachineScore = 2.01
)

// Plan places all queued jobs that fit on the nodes of fleet, in placementOrder. It returns the assignments to
// propose, and the time at which the next retry becomes due, or zero if there is none.
func Plan(s *fsm.State, fleet Fleet, now time.Time) (place []fsm.AssignJob, due time.Time) {
	place, r := runRound(s, fleet, now)
	return place, r.due
}

func runRound(s *fsm.State, fleet Fleet, now time.Time) (place []fsm.AssignJob, r *round) {
	if s.QueuedCount() == 0 {
		return nil, &round{}
	}

	r = newRound(newSelector(s), fleet, now)
	r.placeJobs(func(j *fsm.Job, c *candidate) {
		place = append(place, fsm.AssignJob{
			Job: j.ID, N: len(j.Attempts) + 1, Node: c.node.ID, Incarnation: c.node.Incarnation,
			Preparing: reportsReady(s, j, c),
		})
	})
	return place, r
}

// round is the state of one call of Plan. A node only loses room during a round. The round therefore ends when no node
// is open, and does not search again for a class of jobs for which a search has failed.
type round struct {
	sel   *selector
	now   time.Time
	due   time.Time // when the next retry becomes due, or zero
	queue queue
	nodes []*candidate
	open  []*candidate // the nodes that may still have room for a job of the queue

	noRoom, noReservation map[*jobClass]bool
	retries               map[retryKey]*jobClass
	waiting               map[fsm.JobID]bool        // see holdForOutages
	behind                map[fsm.JobID]fsm.BuildID // see holdLaterPushes
	imageNames            map[string]string         // see normalizedImages
	noExec                []fsm.NodeID              // see withoutNoExec
}

func newRound(sel *selector, fleet Fleet, now time.Time) *round {
	r := &round{
		sel: sel, now: now, nodes: candidates(sel, fleet), retries: make(map[retryKey]*jobClass),
		noRoom: make(map[*jobClass]bool), noReservation: make(map[*jobClass]bool), imageNames: make(map[string]string),
	}
	r.noExec = noExecHosts(sel.state, r.nodes, fleet)
	r.queue, r.due = readQueue(sel, now)
	r.holdLaterPushes()
	r.holdForOutages()

	for _, c := range r.nodes {
		if r.queue.hasPlans && c.node.Worker == nil {
			c.plans = freePlanSlots(sel.state, c.node)
			if c.plans <= 0 {
				r.addExtraPlanSlots(c)
			}
		}
		if r.isOpen(c) {
			c.removable = isRemovable(sel.state, c.node)
			r.open = append(r.open, c)
		}
	}
	return r
}

func (r *round) isOpen(c *candidate) bool {
	return c.plans > 0 || r.queue.hasRuns && c.hasRoom(r.queue.smallest)
}

// closeIfFull removes a node that has changed from r.open, unless it still has room.
func (r *round) closeIfFull(c *candidate) {
	if i := slices.Index(r.open, c); i >= 0 && !r.isOpen(c) {
		r.open = slices.Delete(r.open, i, i+1)
	}
}

// placeJobs assigns jobs to nodes in order and calls placed for each assignment. It first reserves a node for the
// job that has waited longest. Otherwise that job could starve: while its repository has running jobs, the jobs of
// other repositories always come first.
func (r *round) placeJobs(placed func(j *fsm.Job, c *candidate)) {
	if len(r.open) == 0 {
		return
	}
	jobs := placementOrder(r.sel.state, r.queue.jobs)
	oldest := r.longestWaiting(jobs)
	var reserved bool
	if oldest != nil {
		class := r.classOf(oldest)
		reserved = r.choose(class, oldest) == nil && r.leaveQueued(class, oldest)
	}
	for _, j := range jobs {
		if len(r.open) == 0 {
			return
		}
		if reserved && j == oldest {
			continue
		}
		class := r.classOf(j)
		best := r.choose(class, j)
		if best == nil {
			r.leaveQueued(class, j)
			continue
		}
		best.assign(r.sel.state, j)
		class.takeTurn(best, j)
		r.closeIfFull(best)
		placed(j, best)
	}
}

// longestWaiting returns the job that has waited longest among the highest-priority jobs that fit some idle node.
func (r *round) longestWaiting(jobs []*fsm.Job) (first *fsm.Job) {
	var since time.Time
	fitsNone := make(map[*jobClass]bool)
	for _, j := range jobs {
		switch {
		case j.Kind == fsm.KindPlan:
			continue
		case first != nil && j.Priority < first.Priority:
			return first
		case first != nil && !waitingSince(j).Before(since):
			continue
		}
		class := r.classOf(j)
		needsOnlyRoom := func(c *candidate) bool { return class.suits(c) && !class.awaitsTurn(c) }
		if !fitsNone[class] && slices.ContainsFunc(r.nodes, needsOnlyRoom) {
			first, since = j, waitingSince(j)
		} else {
			fitsNone[class] = true
		}
	}
	return first
}

// fitsIdleNode reports whether an available node could run the class's jobs if it had no others.
func (r *round) fitsIdleNode(class *jobClass) bool {
	return slices.ContainsFunc(r.nodes, func(c *candidate) bool { return class.suits(c) })
}

// choose returns the best node that has room for the job, or nil.
func (r *round) choose(class *jobClass, j *fsm.Job) *candidate {
	if r.noRoom[class] {
		return nil
	}
	var best *candidate
	var bestScore float64
	var prefers preferences // computed only once a node has room
	for _, c := range r.open {
		if !c.accepts(j) || !class.suits(c) || class.awaitsTurn(c) {
			continue
		}
		if best == nil {
			prefers = r.preferencesOf(j)
		}
		if score := prefers.score(c); best == nil || score < bestScore {
			best, bestScore = c, score
		}
	}
	r.noRoom[class] = best == nil
	return best
}

// leaveQueued handles a job for which no node has room. It reports whether it has reserved a node for the job.
func (r *round) leaveQueued(class *jobClass, j *fsm.Job) bool {
	if len(class.avoided) > 0 {
		r.due = earliest(r.due, r.avoidanceEnd(j))
	}
	return r.reserveNode(class, j)
}

// reserveNode reserves a node for a job that has waited longer than starveAfter, and reports whether it did. It picks
// the node that is closest to having room. Later jobs in this round cannot use that node, so small jobs cannot starve a
// large one.
func (r *round) reserveNode(class *jobClass, j *fsm.Job) bool {
	if j.Kind == fsm.KindPlan || r.noReservation[class] {
		return false
	}
	if waited := r.now.Sub(waitingSince(j)); waited < starveAfter && waited > -maxClockSkew {
		return false
	}
	var best *candidate
	var bestShortfall float64
	request := j.Request()
	for _, c := range r.nodes {
		if c.reservedFor != nil || c.closed || class.awaitsTurn(c) { // room would not help a job that waits for its turn
			continue
		}
		if shortfall := c.shortfall(request); (best == nil || shortfall < bestShortfall) && class.suits(c) {
			best, bestShortfall = c, shortfall
		}
	}
	if best == nil {
		r.noReservation[class] = true
		return false
	}
	best.reservedFor = j
	r.closeIfFull(best)
	return true
}
