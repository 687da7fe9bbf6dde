package autoscale

// This file computes how many machines the queue needs, by first-fit bin packing.

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// bin is a node, or a machine that is expected to become one, with the jobs that the packing has given it.
type bin struct {
	node    *fsm.Node
	free    pipeline.Resources
	level   fsm.TrustLevel // of its jobs, if it is a worker
	used    bool
	machine *machine // nil for a node outside the pools, and for a new machine
}

// jobClass stands for all jobs that may run on the same nodes, and request the same resources.
type jobClass struct {
	job   *fsm.Job
	level fsm.TrustLevel
	pools []*poolRound // those whose machines can run it

	// The packing only ever takes from a bin, so one that has rejected a job of the class rejects the others too. These
	// are the indexes of the first bins that have not.
	nextBin, nextUnmet int
}

type classKey struct {
	placement string
	request   pipeline.Resources
}

type packing struct {
	allows func(*fsm.Job, *fsm.Node) bool
	bins   []bin // the nodes, then the starting machines, then the wanted ones
	unmet  []bin // machines for which no pool has room
}

// packQueue sets machine.needed, and the fields wanted and unmet of each pool.
func (r *round) packQueue(pools []*poolRound) {
	if len(pools) == 0 || r.state.QueuedCount() == 0 {
		return
	}
	jobs, allows := sched.Startable(r.state, r.now)
	k := packing{allows: allows, bins: r.existingBins(pools)}
	classes := make(map[classKey]*jobClass)
	for _, j := range jobs {
		key := classKey{r.state.PlacementKey(j), j.Request()}
		if classes[key] == nil {
			classes[key] = k.newClass(r.state, j, pools)
		}
		k.place(classes[key])
	}
}

func (r *round) existingBins(pools []*poolRound) []bin {
	var bins, starting []bin
	machines := make(map[fsm.NodeID]*machine)
	for _, p := range pools {
		for i := range p.usable {
			if m := &p.usable[i]; m.worker != nil {
				machines[m.worker.ID] = m
			} else if p.expected != nil {
				starting = append(starting, bin{node: p.expected, free: p.Size, machine: m})
			}
		}
	}
	for n := range r.state.Nodes() {
		if r.takesJobs(n) {
			bins = append(bins, bin{node: n, free: n.Free(), machine: machines[n.ID]})
		}
	}
	return append(bins, starting...)
}

func (k *packing) newClass(s *fsm.State, j *fsm.Job, pools []*poolRound) *jobClass {
	b, _ := s.Build(j.ID.Build)
	class := &jobClass{job: j, level: s.Trust(b)}
	for _, p := range pools {
		if p.expected != nil && fits(j.Request(), p.Size) && k.allows(j, p.expected) {
			class.pools = append(class.pools, p)
		}
	}
	return class
}

// place finds a bin for one job. A new machine is of the first suitable pool that has room for one.
func (k *packing) place(class *jobClass) {
	if len(class.pools) == 0 || k.placeIn(k.bins, &class.nextBin, class) {
		return
	}
	for _, p := range class.pools {
		if p.wanted < p.room {
			p.wanted++
			k.bins = appendMachine(k.bins, p, class)
			return
		}
	}
	if !k.placeIn(k.unmet, &class.nextUnmet, class) {
		class.pools[0].unmet++
		k.unmet = appendMachine(k.unmet, class.pools[0], class)
	}
}

func (k *packing) placeIn(bins []bin, next *int, class *jobClass) bool {
	for ; *next < len(bins); *next++ {
		if b := &bins[*next]; b.hasRoom(class) && k.allows(class.job, b.node) {
			b.take(class)
			return true
		}
	}
	return false
}

// appendMachine adds the bin of a new machine with its first job, unless it can take no other.
func appendMachine(bins []bin, p *poolRound, first *jobClass) []bin {
	if p.stored.Spec.Ephemeral {
		return bins
	}
	b := bin{node: p.expected, free: p.Size}
	b.take(first)
	return append(bins, b)
}

func (b *bin) hasRoom(class *jobClass) bool {
	if w := b.node.Worker; w != nil && b.used && (w.Ephemeral || b.level != class.level) {
		return false
	}
	return fits(class.job.Request(), b.free)
}

func (b *bin) take(class *jobClass) {
	r := class.job.Request()
	b.free = pipeline.Resources{CPU: b.free.CPU - r.CPU, Memory: b.free.Memory - r.Memory, Disk: b.free.Disk - r.Disk}
	b.level, b.used = class.level, true
	if b.machine != nil {
		b.machine.needed = true
	}
}
