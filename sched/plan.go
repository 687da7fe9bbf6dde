package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Presence is what the leader knows of a node beyond the replicated state.
type Presence struct {
	Incarnation uint64
	Connected   bool            // it has a stream, and its last beat is recent
	Have        map[string]bool // repositories whose mirror it holds
	Images      map[string]bool // images that it holds, by pipeline.ImageName
	Full        bool            // its disk is full: it takes no jobs
}

// Fleet is who is there. It is the leader's memory, never replicated.
type Fleet map[fsm.NodeID]Presence

const (
	// plansPerNode bounds the plans that lie on a node at a time: they reserve
	// nothing, but each may fetch.
	plansPerNode = 8
	// starveAfter is how long a job that fits some empty node waits for room
	// before a node is kept free for it. Until then smaller jobs pass it by.
	starveAfter = 30 * time.Second
	// holdsRepo, holdsImage and spoiled weigh against the node's load, which is
	// between 0 and 1: a warm mirror and all images are worth a quarter of a node
	// each, a node that the job came to nothing on is only taken when there is hardly another.
	repoBonus         = 0.25
	imageBonus        = 0.25
	failedHerePenalty = 0.9
)

// Plan places queued jobs on nodes of fleet: all that fit now, in the order of
// their turns. It returns what to propose, and when a job that waits for its
// time comes due (zero where none does).
func Plan(s *fsm.State, fleet Fleet, now time.Time) (place []fsm.AssignJob, due time.Time) {
	if s.QueuedCount() == 0 {
		return nil, time.Time{}
	}
	jobs, due := placementOrder(s, now)
	placeJobs(candidates(s, fleet), jobs, now, func(j *fsm.Job, on *candidate) {
		place = append(place, fsm.AssignJob{
			Job: j.ID, N: len(j.Attempts) + 1, Node: on.node.ID, Incarnation: on.node.Incarnation,
		})
	})
	return place, due
}

// fill gives the hosts' room to jobs in the order of their turns. The one that has waited longest
// has its node kept free before: while its repository runs something, others' have their turns first,
// and there may always be some.
func placeJobs(nodes []*candidate, jobs []*fsm.Job, now time.Time, placed func(j *fsm.Job, on *candidate)) {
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

// longest is, of the jobs of the highest priority that some host could take when empty, the one
// that has waited longest.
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
		if slices.ContainsFunc(nodes, func(h *candidate) bool { return h.fitsWhenIdle(j) }) {
			first = j
		}
	}
	return first
}

// host is a node that may get jobs in this round, with what is left of it.
type candidate struct {
	node        *fsm.Node
	presence    Presence
	sel         selector
	free        pipeline.Resources
	plans       int
	reservedFor *fsm.Job // room is kept for this job
}

func candidates(s *fsm.State, fleet Fleet) []*candidate {
	var out []*candidate
	sel := newSelector(s)
	for n := range s.Nodes() {
		p := fleet[n.ID]
		if !p.Connected || p.Incarnation != n.Incarnation || n.Drained || p.Full {
			continue
		}
		h := &candidate{node: n, presence: p, sel: sel, free: n.Free(), plans: plansOn(s, n.ID)}
		if s.Version() < 5 && !fits(pipeline.Resources{}, h.free) {
			h.plans = plansPerNode // what takes nothing is refused, too
		}
		out = append(out, h)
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

// turns orders the jobs that may start now: by priority, then round-robin over
// the repositories, where what a repository already runs counts as turns it has
// had, then by age. Within a concurrency group age alone says whose turn it is.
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
		if !groups.admit(s, j) {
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

// choose picks the best host that has room, or nil.
func choose(nodes []*candidate, j *fsm.Job) *candidate {
	var best *candidate
	var bestScore float64
	var images []string // once a host has room
	for _, h := range nodes {
		if !h.accepts(j) {
			continue
		}
		if images == nil && j.Spec != nil {
			images = imagesOf(j.Spec)
		}
		if score := h.score(j, images); best == nil || score < bestScore {
			best, bestScore = h, score
		}
	}
	return best
}

func (h *candidate) accepts(j *fsm.Job) bool {
	if j.Kind == fsm.KindPlan {
		return h.plans < plansPerNode
	}
	if h.reservedFor != nil && h.reservedFor.ID != j.ID {
		return false
	}
	return fits(j.Request(), h.free) && h.sel.selects(j.Spec.Labels, h.node)
}

func fits(r, free pipeline.Resources) bool {
	return r.CPU <= free.CPU && r.Memory <= free.Memory && r.Disk <= free.Disk
}

// score is lower the better the host suits: how full it would be, corrected by
// what it holds, of the job's images too, and what of the job came to nothing there.
func (h *candidate) score(j *fsm.Job, images []string) float64 {
	var load float64
	if j.Kind == fsm.KindPlan {
		load = float64(h.plans) / plansPerNode
	} else {
		load = max(fraction(h.node.Capacity.CPU-h.free.CPU+j.Spec.Resources.CPU, h.node.Capacity.CPU),
			fraction(h.node.Capacity.Memory-h.free.Memory+j.Spec.Resources.Memory, h.node.Capacity.Memory))
	}
	if h.presence.Have[j.Repo] {
		load -= repoBonus
	}
	for _, name := range images {
		if h.presence.Images[name] {
			load -= imageBonus / float64(len(images))
		}
	}
	for _, a := range j.Attempts {
		if a.Node == h.node.ID && nodeSpecific(a.Cause) {
			load += failedHerePenalty
		}
	}
	return load
}

// ownFault reports whether an attempt that ended so may do better on another node: this one
// was lost, or its disk or its network would not have the commit or the image.
func nodeSpecific(c fsm.Cause) bool {
	return c == fsm.CauseNodeLost || c == fsm.CauseCheckout || c == fsm.CauseImagePull || c == fsm.CauseEngine
}

func fraction(used, all int64) float64 {
	if all <= 0 {
		return 1
	}
	return float64(used) / float64(all)
}

func (h *candidate) assign(j *fsm.Job) {
	if j.Kind == fsm.KindPlan {
		h.plans++
		return
	}
	r := j.Request()
	h.free.CPU -= r.CPU
	h.free.Memory -= r.Memory
	h.free.Disk -= r.Disk
	if h.reservedFor != nil && h.reservedFor.ID == j.ID {
		h.reservedFor = nil
	}
}

// keepRoom keeps a host for a job that has waited long: the one that is nearest
// to having room for it. Jobs that come after it in this round don't get it, so
// that a big job is not starved by small ones.
func reserveNode(nodes []*candidate, j *fsm.Job, now time.Time) {
	if waited := now.Sub(waitingSince(j)); j.Kind == fsm.KindPlan || waited < starveAfter && waited > -maxClockSkew {
		return
	}
	var best *candidate
	var bestShortfall float64
	for _, h := range nodes {
		if h.reservedFor != nil && h.reservedFor.ID == j.ID {
			return
		}
		if h.reservedFor != nil || !h.fitsWhenIdle(j) {
			continue
		}
		if shortfall := h.shortfall(j.Request()); best == nil || shortfall < bestShortfall {
			best, bestShortfall = h, shortfall
		}
	}
	if best != nil {
		best.reservedFor = j
	}
}

// could reports whether the host could take a job when empty.
func (h *candidate) fitsWhenIdle(j *fsm.Job) bool {
	return h.sel.selects(j.Spec.Labels, h.node) && fits(j.Request(), h.node.Capacity)
}

// lack is how much of the node would have to become free, as the largest share.
func (h *candidate) shortfall(r pipeline.Resources) float64 {
	all := h.node.Capacity
	most := max(fraction(r.CPU-h.free.CPU, all.CPU), fraction(r.Memory-h.free.Memory, all.Memory))
	if r.Disk > 0 {
		most = max(most, fraction(r.Disk-h.free.Disk, all.Disk))
	}
	return most
}

// putBack is how far a leader's clock is behind the state's time before it counts as one that
// was put back, and not as one that merely differs from the last leader's. What the state
// says of times is not waited for then: it would be until the clock has caught up.
const maxClockSkew = time.Minute

// waits reports whether the time for another try has not come.
func inBackoff(j *fsm.Job, now time.Time) bool {
	last, _ := j.Current() // the wait was counted from its end
	return j.NotBefore.After(now) && last.EndedAt.Sub(now) < maxClockSkew
}

// waitingSince is when the job began to wait for the place that it waits for
// now.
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
