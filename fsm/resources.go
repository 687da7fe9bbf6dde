package fsm

// This file chooses the reservations of jobs with "resources: auto".

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

func (j *Job) isAutoSized() bool {
	return j.Kind == KindRun && j.Spec != nil && (j.Spec.AutoCPU || j.Spec.AutoMemory)
}

// autoResources returns Sized and MemoryLimit for the next attempt of a job. Both are zero if its pipeline file fixes
// all values.
func (tx *txn) autoResources(j *Job) (sized *pipeline.Resources, memoryLimit int64) {
	if !j.isAutoSized() {
		return nil, 0
	}
	return tx.resourcesWithin(j, tx.capacitiesForSizing(j))
}

// resourcesWithin is autoResources for an automatically sized job that may run on nodes of these capacities.
func (tx *txn) resourcesWithin(j *Job, capacities []pipeline.Resources) (sized *pipeline.Resources, memoryLimit int64) {
	want, used := j.Spec.Resources, tx.recordedUsage(j)
	if j.Spec.AutoMemory {
		want.Memory, memoryLimit = tx.autoMemory(j, used, capacities)
	}
	if j.Spec.AutoCPU {
		want.CPU = cmp.Or(used.peak.CPU, want.CPU)
		for _, capacity := range capacities { // the CPU is not a limit, so it must not keep the job off a node
			if capacity.Memory >= want.Memory {
				want.CPU = min(want.CPU, capacity.CPU)
			}
		}
	}
	return &want, memoryLimit
}

// smallestRequest returns a job's request with the lowest automatic values.
func (j *Job) smallestRequest() pipeline.Resources {
	r := j.Spec.Resources
	if j.Spec.AutoCPU {
		r.CPU = 1
	}
	if j.Spec.AutoMemory {
		r.Memory = 1
	}
	return r
}

// capacitiesForSizing returns the CPU and memory of the nodes that could run a job if its automatic values were small
// enough. Drained nodes and spent workers are included only if there are no others. The result is sorted by memory,
// largest first, and omits a capacity if an earlier one has no more CPU and about the same memory.
func (tx *txn) capacitiesForSizing(j *Job) []pipeline.Resources {
	var ready, others []pipeline.Resources
	for _, n := range tx.nodesForSizing(j) {
		if n.Drained || n.Spent() {
			others = append(others, n.Capacity)
		} else {
			ready = append(ready, n.Capacity)
		}
	}
	if len(ready) == 0 {
		ready = others
	}
	slices.SortFunc(ready, func(a, b pipeline.Resources) int { return cmp.Compare(b.Memory, a.Memory) })
	var capacities []pipeline.Resources
	for _, c := range ready {
		last := len(capacities) - 1
		if last < 0 || c.CPU < capacities[last].CPU || c.Memory/memoryUnit < capacities[last].Memory/memoryUnit {
			capacities = append(capacities, c)
		}
	}
	return capacities
}

// nodesForSizing returns the nodes that may run a job, and have the capacity for its smallest request.
func (tx *txn) nodesForSizing(j *Job) []*Node {
	p, b := tx.policy(), tx.buildOf(j)
	all := slices.Collect(tx.withPools(slices.Values(collect(&tx.nodes, nil))))
	offMembers := p.prefersDocker(slices.Values(all), j.Spec.Labels, b, j, false)
	offWorkers := p.prefersDocker(slices.Values(all), j.Spec.Labels, b, j, true)
	all = slices.DeleteFunc(all, func(n *Node) bool {
		if n.Executor == "process" && (n.Worker == nil && offMembers || offWorkers) {
			return true
		}
		idle := Node{Capacity: n.Capacity}
		if !idle.Fits(j.smallestRequest()) || !n.Matches(j.Spec.Labels) {
			return true
		}
		return !n.Allows(j) || tx.refusesWithoutIsolation(n, j) || !p.isFor(n, b, j)
	})

	// A size that fits only the other nodes would cost the job its engine.
	if hasEngine := p.engineHosts(b, j); hasEngine != nil && slices.ContainsFunc(all, hasEngine) {
		return slices.DeleteFunc(all, func(n *Node) bool { return !hasEngine(n) })
	}
	return all
}

// autoSizedQueue returns the queued jobs that are sized automatically. It reads them in batches, so that their cache
// misses overlap.
func (tx *txn) autoSizedQueue() (jobs []*Job) {
	isFixed := func(j *Job) bool { return !j.isAutoSized() }
	batch := make([]*Job, 0, 256)

	each(tx.queued.Root(), nil, func(j *Job) {
		if len(batch) == cap(batch) {
			jobs = append(jobs, slices.DeleteFunc(batch, isFixed)...)
			batch = batch[:0]
		}
		batch = append(batch, j)
	})
	return append(jobs, slices.DeleteFunc(batch, isFixed)...)
}

// resizeQueued chooses the reservations of the queued jobs again, after a node has changed. It visits the nodes only
// once for jobs that may run on the same ones.
func (tx *txn) resizeQueued() {
	type class struct {
		key      string
		smallest pipeline.Resources
	}
	known := make(map[class][]pipeline.Resources)
	for _, j := range tx.autoSizedQueue() {
		c := class{tx.policy().placementKey(tx.buildOf(j), j), j.smallestRequest()}
		capacities, ok := known[c]
		if !ok {
			capacities = tx.capacitiesForSizing(j)
			known[c] = capacities
		}
		if sized, limit := tx.resourcesWithin(j, capacities); *sized != j.Request() || limit != j.MemoryLimit {
			next := *j
			next.Sized, next.MemoryLimit = sized, limit
			tx.putJob(&next)
		}
	}
}
