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

// autoResources returns the reservation for the next attempt of a job, or nil if its pipeline file fixes all values.
func (tx *txn) autoResources(j *Job) *pipeline.Resources {
	if !j.isAutoSized() {
		return nil
	}
	return tx.resourcesWithin(j, tx.capacitiesForSizing(j))
}

// resourcesWithin returns the reservation of an automatically sized job that may run on nodes of these capacities.
func (tx *txn) resourcesWithin(j *Job, capacities []pipeline.Resources) *pipeline.Resources {
	want, used := j.Spec.Resources, tx.recordedUsage(j)
	if j.Spec.AutoMemory {
		want.Memory = cmp.Or(used.Memory, want.Memory)
		for i := range j.Attempts { // other builds may have replaced this job's samples
			if a := &j.Attempts[i]; a.Cause == CauseOOM && a.Resources != nil {
				want.Memory = max(want.Memory, memoryAfterOOM(j, a))
			}
		}
		if len(capacities) > 0 {
			want.Memory = min(want.Memory, capacities[0].Memory)
		}
	}
	if j.Spec.AutoCPU {
		want.CPU = cmp.Or(used.CPU, want.CPU)
		for _, capacity := range capacities { // the CPU is not a limit, so it must not keep the job off a node
			if capacity.Memory >= want.Memory {
				want.CPU = min(want.CPU, capacity.CPU)
			}
		}
	}
	return &want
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
// largest first, and omits a capacity if an earlier one has no more CPU.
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
		if len(capacities) == 0 || c.CPU < capacities[len(capacities)-1].CPU {
			capacities = append(capacities, c)
		}
	}
	return capacities
}

// nodesForSizing returns the nodes that may run a job, and have the capacity for its smallest request.
func (tx *txn) nodesForSizing(j *Job) []*Node {
	p, b := tx.policy(), tx.buildOf(j)
	all := slices.Collect(tx.withPools(slices.Values(collect(tx.nodes, nil))))
	offMembers := p.prefersDocker(slices.Values(all), j.Spec.Labels, b, j, false)
	offWorkers := p.prefersDocker(slices.Values(all), j.Spec.Labels, b, j, true)
	return slices.DeleteFunc(all, func(n *Node) bool {
		if n.Executor == "process" && (n.Worker == nil && offMembers || offWorkers) {
			return true
		}
		idle := Node{Capacity: n.Capacity}
		if !idle.Fits(j.smallestRequest()) || !n.Matches(j.Spec.Labels) {
			return true
		}
		return !n.Allows(j) || tx.refusesWithoutIsolation(n, j) || !p.isFor(n, b, j)
	})
}

// resizeQueued chooses the reservations of the queued jobs again, after a node has changed. It visits the nodes only
// once for jobs that may run on the same ones.
func (tx *txn) resizeQueued() {
	type class struct {
		key      string
		smallest pipeline.Resources
	}
	known := make(map[class][]pipeline.Resources)
	var jobs []*Job
	each(tx.queued.Root(), nil, func(j *Job) {
		if j.isAutoSized() {
			jobs = append(jobs, j)
		}
	})
	for _, j := range jobs {
		c := class{tx.policy().placementKey(tx.buildOf(j), j), j.smallestRequest()}
		capacities, ok := known[c]
		if !ok {
			capacities = tx.capacitiesForSizing(j)
			known[c] = capacities
		}
		if sized := tx.resourcesWithin(j, capacities); *sized != j.Request() {
			next := *j
			next.Sized = sized
			tx.putJob(&next)
		}
	}
}

// retriesOOM reports whether a job whose attempt has just ended gets its one retry with more memory.
func (tx *txn) retriesOOM(j *Job, o *Outcome) bool {
	if o.Cause != CauseOOM || !j.isAutoSized() || !j.Spec.AutoMemory || j.RetriedOOM {
		return false
	}
	forbidden := j.Exclusive() || j.Spec.Retry != nil && j.Spec.Retry.Max == 0
	return !forbidden && tx.autoResources(j).Memory > j.Request().Memory
}
