package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// candidate is a node that can receive jobs in this round, with its remaining resources.
type candidate struct {
	node         *fsm.Node
	index        int  // in selector.nodes
	version      uint // Presence.StateVersion
	have, images map[string]bool
	free         pipeline.Resources
	plans        int      // free slots for plan jobs; 0 if none is queued
	reservedFor  *fsm.Job // the starving job for which the node is reserved
	closed       bool     // it gets no more jobs in this round, except plan jobs
	removable    bool     // see isRemovable; set only for the nodes of round.open
	knowsTurn    bool
	turnTaken    bool // see isTurnTaken

	planning map[string]bool // the repositories with a plan job here; nil unless plans counts extra slots
}

func candidates(sel *selector, fleet Fleet) []*candidate {
	all := make([]candidate, len(sel.nodes))
	out := make([]*candidate, 0, len(all))
	for i, n := range sel.nodes {
		p := fleet[n.ID]
		if !p.available(sel.state, n) || n.Spent() {
			continue
		}
		all[i] = candidate{
			node: n, index: i, version: p.StateVersion, have: p.Have, images: p.Images, free: n.Free(), closed: n.PlanOnly,
		}
		out = append(out, &all[i])
	}
	return out
}

func freePlanSlots(s *fsm.State, n *fsm.Node) int {
	if s.Version() < stateversion.Replacement && !n.Fits(pipeline.Resources{}) {
		return 0 // before state version 5, Apply rejects plans on an overcommitted node
	}
	return plansPerNode - plansOn(s, n.ID)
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

// accepts reports whether the node has room for a job. The job's class decides whether it may run there.
func (c *candidate) accepts(j *fsm.Job) bool {
	if j.Kind == fsm.KindPlan {
		return c.plans > 0 && (c.planning == nil || !c.planning[j.Repo])
	}
	return c.hasRoom(j.Request())
}

func (c *candidate) hasRoom(r pipeline.Resources) bool {
	return !c.closed && c.reservedFor == nil && fits(r, c.free)
}

func fits(r, free pipeline.Resources) bool {
	return r.CPU <= free.CPU && r.Memory <= free.Memory && r.Disk <= free.Disk
}

func (c *candidate) assign(s *fsm.State, j *fsm.Job) {
	if j.Kind == fsm.KindPlan {
		c.plans--
		if c.planning != nil {
			c.planning[j.Repo] = true
		}
		return
	}
	r := j.Request()
	c.free.CPU -= r.CPU
	c.free.Memory -= r.Memory
	c.free.Disk -= r.Disk
	if w := c.node.Worker; w != nil {
		// The first job binds a token with several trust levels to its own, which only the next round sees.
		token, _ := s.WorkerToken(w.Token)
		c.closed = w.Ephemeral || len(token.Trust) > 1
	}
}

// shortfall returns the largest fraction of any of the node's resources that must be freed before r fits.
func (c *candidate) shortfall(r pipeline.Resources) float64 {
	capacity := &c.node.Capacity
	most := max(fraction(r.CPU-c.free.CPU, capacity.CPU), fraction(r.Memory-c.free.Memory, capacity.Memory))
	if r.Disk > 0 {
		most = max(most, fraction(r.Disk-c.free.Disk, capacity.Disk))
	}
	return most
}

func fraction(used, total int64) float64 {
	if total <= 0 {
		return 1
	}
	return float64(used) / float64(total)
}

// preferences holds the properties of a job that make one node better for it than another.
type preferences struct {
	state       *fsm.State
	job         *fsm.Job
	images      []string
	caches      *jobCaches // nil if the job uses none
	holder      fsm.NodeID // see commitHolder
	holderBonus float64
}

func (r *round) preferencesOf(j *fsm.Job) preferences {
	s := r.sel.state
	p := preferences{state: s, job: j}
	if j.Spec != nil {
		p.images = r.normalizedImages(j.Spec)
	}
	if j.Kind == fsm.KindRun && usesCaches(s, j) {
		p.caches = &jobCaches{job: j}
	}
	p.holder, p.holderBonus = commitHolder(s, j)
	return p
}

// normalizedImages returns the job's distinct images, normalized by pipeline.ImageName.
func (r *round) normalizedImages(spec *pipeline.Job) []string {
	names := images(spec)
	for i, name := range names {
		if r.imageNames[name] == "" {
			r.imageNames[name] = pipeline.ImageName(name)
		}
		names[i] = r.imageNames[name]
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// score rates a node for the job; lower is better. It is the node's load after placement, adjusted for its local data
// and for earlier failures of the job there. Removable machines come after all other nodes, the fullest first, so that
// the rest of their pool becomes idle.
func (p *preferences) score(c *candidate) float64 {
	j := p.job
	load := c.loadWith(j)
	if c.removable {
		load = emptyMachineScore - load
	} else {
		load -= p.locality(c)
	}
	for i := range j.Attempts {
		if a := &j.Attempts[i]; a.Node == c.node.ID && nodeSpecific(a.Cause) {
			load += failedHerePenalty
		}
	}
	return load
}

// locality returns a node's bonus for having the job's repository, images, caches and commit.
func (p *preferences) locality(c *candidate) (bonus float64) {
	if c.have[p.job.Repo] {
		bonus += repoBonus
	}
	for _, name := range p.images {
		if c.images[name] {
			bonus += imageBonus / float64(len(p.images))
		}
	}
	if p.caches != nil {
		bonus += cacheBonus * p.caches.share(p.state, c.node)
	}
	if c.node.ID == p.holder {
		bonus += p.holderBonus
	}
	return bonus
}

func (c *candidate) loadWith(j *fsm.Job) float64 {
	if j.Kind == fsm.KindPlan {
		if c.planning != nil {
			return float64(plansPerStalledNode-c.plans) / plansPerNode
		}
		return float64(plansPerNode-c.plans) / plansPerNode
	}
	r, capacity := j.Request(), &c.node.Capacity
	return max(fraction(capacity.CPU-c.free.CPU+r.CPU, capacity.CPU),
		fraction(capacity.Memory-c.free.Memory+r.Memory, capacity.Memory))
}
