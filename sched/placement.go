package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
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
}

// outdated reports whether the node is too old for the state, so that it would ignore settings of its jobs. That
// happens to a node without the Raft log that was offline when the version was raised.
func (p Presence) outdated(s *fsm.State) bool {
	return p.StateVersion != 0 && p.StateVersion < s.Version()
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
	failedHerePenalty = 1.15
)

// Plan places all queued jobs that fit on the nodes of fleet, in placementOrder. It returns the assignments to
// propose, and the time at which the next retry becomes due, or zero if there is none.
func Plan(s *fsm.State, fleet Fleet, now time.Time) (place []fsm.AssignJob, due time.Time) {
	if s.QueuedCount() == 0 {
		return nil, time.Time{}
	}
	jobs, due := placementOrder(s, now)
	placeJobs(candidates(s, fleet), jobs, now, func(j *fsm.Job, c *candidate) {
		place = append(place, fsm.AssignJob{
			Job: j.ID, N: len(j.Attempts) + 1, Node: c.node.ID, Incarnation: c.node.Incarnation,
		})
	})
	return place, due
}

// placeJobs assigns jobs to nodes in order and calls placed for each assignment. It first reserves a node for the
// job that has waited longest. Otherwise that job could starve: while its repository has running jobs, the jobs of
// other repositories always come first.
func placeJobs(nodes []*candidate, jobs []*fsm.Job, now time.Time, placed func(j *fsm.Job, c *candidate)) {
	if len(nodes) == 0 {
		return
	}
	if j := longestWaiting(nodes, jobs); j != nil && choose(nodes, j) == nil {
		reserveNode(nodes, j, now)
	}
	for _, j := range jobs {
		best := choose(nodes, j)
		if best == nil {
			reserveNode(nodes, j, now)
			continue
		}
		best.assign(j)
		placed(j, best)
	}
}

// longestWaiting returns the job that has waited longest among the highest-priority jobs that fit some idle node.
func longestWaiting(nodes []*candidate, jobs []*fsm.Job) (first *fsm.Job) {
	for _, j := range jobs {
		switch {
		case j.Kind == fsm.KindPlan:
			continue
		case first != nil && j.Priority < first.Priority:
			return first
		case first != nil && !waitingSince(j).Before(waitingSince(first)):
			continue
		}
		if slices.ContainsFunc(nodes, func(c *candidate) bool { return c.fitsWhenIdle(j) }) {
			first = j
		}
	}
	return first
}

// candidate is a node that can receive jobs in this round, with its remaining resources.
type candidate struct {
	node        *fsm.Node
	presence    Presence
	sel         selector
	free        pipeline.Resources
	plans       int
	reservedFor *fsm.Job // the starving job for which the node is reserved
}

func candidates(s *fsm.State, fleet Fleet) []*candidate {
	var out []*candidate
	sel := newSelector(s)
	for n := range s.Nodes() {
		p := fleet[n.ID]
		if !p.Connected || p.Incarnation != n.Incarnation || n.Drained || p.Full || p.outdated(s) || p.awaitsReservation(n) {
			continue
		}
		c := &candidate{node: n, presence: p, sel: sel, free: n.Free(), plans: plansOn(s, n.ID)}
		if s.Version() < 5 && !fits(pipeline.Resources{}, c.free) {
			c.plans = plansPerNode // before state version 5, Apply rejects plans on an overcommitted node
		}
		out = append(out, c)
	}
	return out
}

func plansOn(s *fsm.State, node fsm.NodeID) int {
	n := 0
	for j := range s.Placed(node) {
		if j.Kind == fsm.KindPlan {
			n++
		}
	}
	return n
}

// placementOrder returns the jobs that may start now. They are sorted by priority, then round-robin across
// repositories, then by age. The jobs that a repository already runs count against it in the round-robin. Within a
// concurrency group, only age decides.
func placementOrder(s *fsm.State, now time.Time) (jobs []*fsm.Job, due time.Time) {
	perRepo := make(map[string]int)
	for j := range s.AllPlaced() {
		perRepo[j.Repo]++
	}
	type rankedJob struct {
		job *fsm.Job
		n   int
	}
	var order []rankedJob
	groups := make(groupSlots)
	for j := range s.Queued() {
		if inBackoff(j, now) {
			due = earliest(due, j.NotBefore)
			continue
		}
		if !groups.admit(s, j) || j.IsTrigger() { // a trigger job takes a slot, but no node; see Triggers
			continue
		}
		order = append(order, rankedJob{job: j, n: perRepo[j.Repo]})
		perRepo[j.Repo]++
	}
	slices.SortStableFunc(order, func(a, b rankedJob) int {
		return cmp.Or(cmp.Compare(b.job.Priority, a.job.Priority), cmp.Compare(a.n, b.n))
	})
	jobs = make([]*fsm.Job, len(order))
	for i := range order {
		jobs[i] = order[i].job
	}
	return jobs, due
}

// choose returns the best node that has room for the job, or nil.
func choose(nodes []*candidate, j *fsm.Job) *candidate {
	var best *candidate
	var bestScore float64
	var images []string // computed only once a node has room
	var holder fsm.NodeID
	var holderBonus float64
	caches := jobCaches{job: j}
	for _, c := range nodes {
		if !c.accepts(j) {
			continue
		}
		if images == nil && j.Spec != nil {
			images = normalizedImages(j.Spec)
		}
		if best == nil {
			holder, holderBonus = commitHolder(c.sel.state, j)
		}
		score := c.score(j, images) - cacheBonus*caches.share(c.sel.state, c.node)
		if c.node.ID == holder {
			score -= holderBonus
		}
		if best == nil || score < bestScore {
			best, bestScore = c, score
		}
	}
	return best
}

func (c *candidate) accepts(j *fsm.Job) bool {
	if j.Kind == fsm.KindPlan {
		return c.plans < plansPerNode && admits(c.sel.state, c.node, j)
	}
	if c.reservedFor != nil && c.reservedFor.ID != j.ID {
		return false
	}
	return fits(j.Request(), c.free) && c.sel.allows(j, c.node)
}

func fits(r, free pipeline.Resources) bool {
	return r.CPU <= free.CPU && r.Memory <= free.Memory && r.Disk <= free.Disk
}

// score rates a node for a job; lower is better. It is the node's load after placement, adjusted for a local mirror,
// local images and earlier failures of the job on that node.
func (c *candidate) score(j *fsm.Job, images []string) float64 {
	var load float64
	if j.Kind == fsm.KindPlan {
		load = float64(c.plans) / plansPerNode
	} else {
		load = max(fraction(c.node.Capacity.CPU-c.free.CPU+j.Request().CPU, c.node.Capacity.CPU),
			fraction(c.node.Capacity.Memory-c.free.Memory+j.Request().Memory, c.node.Capacity.Memory))
	}
	if c.presence.Have[j.Repo] {
		load -= repoBonus
	}
	for _, name := range images {
		if c.presence.Images[name] {
			load -= imageBonus / float64(len(images))
		}
	}
	for _, a := range j.Attempts {
		if a.Node == c.node.ID && nodeSpecific(a.Cause) {
			load += failedHerePenalty
		}
	}
	return load
}

// nodeSpecific reports whether an attempt that ended with this cause may succeed on another node: the node was lost,
// or its disk, network or container engine failed.
func nodeSpecific(c fsm.Cause) bool {
	return c == fsm.CauseNodeLost || c == fsm.CauseCheckout || c == fsm.CauseImagePull || c == fsm.CauseEngine
}

func fraction(used, total int64) float64 {
	if total <= 0 {
		return 1
	}
	return float64(used) / float64(total)
}

func (c *candidate) assign(j *fsm.Job) {
	if j.Kind == fsm.KindPlan {
		c.plans++
		return
	}
	r := j.Request()
	c.free.CPU -= r.CPU
	c.free.Memory -= r.Memory
	c.free.Disk -= r.Disk
	if c.reservedFor != nil && c.reservedFor.ID == j.ID {
		c.reservedFor = nil
	}
}

// reserveNode reserves a node for a job that has waited longer than starveAfter. It picks the node that is closest
// to having room. Later jobs in this round cannot use that node, so small jobs cannot starve a large one.
func reserveNode(nodes []*candidate, j *fsm.Job, now time.Time) {
	if waited := now.Sub(waitingSince(j)); j.Kind == fsm.KindPlan || waited < starveAfter && waited > -maxClockSkew {
		return
	}
	var best *candidate
	var bestShortfall float64
	for _, c := range nodes {
		if c.reservedFor != nil && c.reservedFor.ID == j.ID {
			return
		}
		if c.reservedFor != nil || !c.fitsWhenIdle(j) {
			continue
		}
		if shortfall := c.shortfall(j.Request()); best == nil || shortfall < bestShortfall {
			best, bestShortfall = c, shortfall
		}
	}
	if best != nil {
		best.reservedFor = j
	}
}

// fitsWhenIdle reports whether the node could run the job if it had no other jobs.
func (c *candidate) fitsWhenIdle(j *fsm.Job) bool {
	return c.sel.allows(j, c.node) && fits(j.Request(), c.node.Capacity)
}

// shortfall returns the largest fraction of any of the node's resources that must be freed before r fits.
func (c *candidate) shortfall(r pipeline.Resources) float64 {
	capacity := c.node.Capacity
	most := max(fraction(r.CPU-c.free.CPU, capacity.CPU), fraction(r.Memory-c.free.Memory, capacity.Memory))
	if r.Disk > 0 {
		most = max(most, fraction(r.Disk-c.free.Disk, capacity.Disk))
	}
	return most
}

// maxClockSkew is how far the leader's clock may be behind the state's time because of normal skew between leaders.
// A larger difference means that a clock was set back. Delays stored in the state are then ignored, because they
// would last until the clock has caught up.
const maxClockSkew = time.Minute

// inBackoff reports whether the job is still waiting for its retry delay.
func inBackoff(j *fsm.Job, now time.Time) bool {
	last, _ := j.Current() // the delay counts from the end of this attempt
	return j.NotBefore.After(now) && last.EndedAt.Sub(now) < maxClockSkew
}

// waitingSince returns when the job began to wait for its next attempt.
func waitingSince(j *fsm.Job) time.Time {
	since := j.QueuedAt
	if a, ok := j.Current(); ok && a.EndedAt.After(since) {
		since = a.EndedAt
	}
	if j.NotBefore.After(since) {
		since = j.NotBefore
	}
	return since
}
