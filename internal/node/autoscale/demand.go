package autoscale

// This file computes how many machines the queue needs, by first-fit bin packing.

import (
	"slices"
	"time"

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
	closed  bool     // the scheduler keeps its free resources for a large job
	hasTurn bool     // it has a job for which fsm.Node.TakesTurns is true
	machine *machine // nil for a node outside the pools, and for a new machine
}

// jobClass stands for all jobs that may run on the same nodes, and request the same resources.
type jobClass struct {
	job       *fsm.Job
	level     fsm.TrustLevel
	pools     []*poolRound // those whose machines can run it
	requested bool         // a new machine is wanted for it

	// The packing only ever takes from a bin, so one that has rejected a job of the class rejects the others too. These
	// are the indexes of the first bins that have not.
	nextBin, nextUnmet int
}

type classKey struct {
	placement string
	request   pipeline.Resources
	retried   fsm.JobID // set for a job with an attempt, because it may avoid that attempt's node
}

type packing struct {
	allows func(*fsm.Job, *fsm.Node) bool
	bins   []bin // the nodes, then the starting machines, then the wanted ones
	unmet  []bin // machines for which no pool has room
}

// packQueue sets machine.needed, and the fields wanted, unmet and starves of each pool.
func (r *round) packQueue(pools []*poolRound) {
	if len(pools) == 0 || r.state.QueuedCount() == 0 {
		return
	}
	jobs, allows, reserved := sched.Startable(r.state, r.fleet(), r.now)
	k := packing{allows: allows, bins: r.existingBins(pools, reserved)}
	classes := make(map[classKey]*jobClass)
	for _, j := range jobs {
		key := classKey{placement: r.state.PlacementKey(j), request: j.Request()}
		if len(j.Attempts) > 0 {
			key.retried = j.ID
		}
		if classes[key] == nil {
			classes[key] = k.newClass(r.state, j, pools)
		}
		k.place(classes[key])
		k.checkStarvation(classes[key], r.now.Sub(j.QueuedAt))
	}
}

// fleet returns the nodes that count as capacity.
func (r *round) fleet() sched.Fleet {
	fleet := make(sched.Fleet)
	for n := range r.state.Nodes() {
		fleet[n.ID] = sched.Presence{Incarnation: n.Incarnation, Connected: r.takesJobs(n)}
	}
	return fleet
}

// starveAfter is how long a job waits for a machine to become idle, before a busy one is drained for it.
const starveAfter = 2 * time.Minute

// checkStarvation marks a pool at its maximum whose machines all serve other trust levels than the job that was just
// placed. Only a pool's first job counts, because the scheduler would give a new machine to that one.
func (k *packing) checkStarvation(class *jobClass, waited time.Duration) {
	full := slices.IndexFunc(class.pools, func(p *poolRound) bool { return !p.External && len(p.stored.Machines) >= p.Max })
	if full >= 0 && !class.pools[full].hasJobs && !class.requested && waited >= starveAfter {
		class.pools[full].starves = !slices.ContainsFunc(k.bins, func(b bin) bool {
			return fits(class.job.Request(), b.node.Capacity) && k.allows(class.job, b.node)
		})
	}
	for _, p := range class.pools {
		p.hasJobs = true
	}
}

func (r *round) existingBins(pools []*poolRound, reserved map[fsm.NodeID]*fsm.Job) []bin {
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
			bins = append(bins, bin{
				node: n, free: n.Free(), closed: reserved[n.ID] != nil, hasTurn: r.state.TurnHolder(n) != nil, machine: machines[n.ID],
			})
		}
	}
	return append(bins, starting...)
}

func (k *packing) newClass(s *fsm.State, j *fsm.Job, pools []*poolRound) *jobClass {
	b, _ := s.Build(j.ID.Build)
	class := &jobClass{job: j, level: s.WorkerTrust(b)}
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
			class.requested = true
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
	if b.hasTurn && b.node.TakesTurns(class.job) {
		return false
	}
	return !b.closed && fits(class.job.Request(), b.free)
}

func (b *bin) take(class *jobClass) {
	r := class.job.Request()
	b.free = pipeline.Resources{CPU: b.free.CPU - r.CPU, Memory: b.free.Memory - r.Memory, Disk: b.free.Disk - r.Disk}
	b.level, b.used = class.level, true
	b.hasTurn = b.hasTurn || b.node.TakesTurns(class.job)
	if b.machine != nil {
		b.machine.needed = true
	}
}
