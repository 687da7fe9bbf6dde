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
	want, used := j.Spec.Resources, tx.recordedUsage(j)
	nodes := tx.nodesForSizing(j)
	if j.Spec.AutoMemory {
		want.Memory = cmp.Or(used.Memory, want.Memory)
		for i := range j.Attempts { // other builds may have replaced this job's samples
			if a := &j.Attempts[i]; a.Cause == CauseOOM && a.Resources != nil {
				want.Memory = max(want.Memory, memoryAfterOOM(j, a))
			}
		}
		if len(nodes) > 0 {
			largest := slices.MaxFunc(nodes, func(a, b *Node) int { return cmp.Compare(a.Capacity.Memory, b.Capacity.Memory) })
			want.Memory = min(want.Memory, largest.Capacity.Memory)
		}
	}
	if j.Spec.AutoCPU {
		want.CPU = cmp.Or(used.CPU, want.CPU)
		for _, n := range nodes { // the CPU is not a limit, so it must not keep the job off a node
			if n.Capacity.Memory >= want.Memory {
				want.CPU = min(want.CPU, n.Capacity.CPU)
			}
		}
	}
	return &want
}

// nodesForSizing returns the nodes that could run a job if its automatic values were small enough. Drained nodes are
// included only if there are no others.
func (tx *txn) nodesForSizing(j *Job) (nodes []*Node) {
	fixed := j.Spec.Resources
	if j.Spec.AutoCPU {
		fixed.CPU = 1
	}
	if j.Spec.AutoMemory {
		fixed.Memory = 1
	}
	all := slices.Collect(tx.withPools(slices.Values(collect(tx.nodes, nil))))
	// As in package sched, labels that match a Docker node select no process node.
	needsDocker := hasNode(slices.Values(all), "docker", j.Spec.Labels)
	var drained []*Node
	for _, n := range all {
		idle := Node{Capacity: n.Capacity}
		switch {
		case !tx.admits(n, j) || !n.Matches(j.Spec.Labels) || !idle.Fits(fixed) || needsDocker && n.Executor == "process":
		case n.Drained:
			drained = append(drained, n)
		default:
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return drained
	}
	return nodes
}

// resizeQueued chooses the reservations of the queued jobs again, after a node has changed.
func (tx *txn) resizeQueued() {
	for _, j := range collect(tx.queued, nil) {
		if sized := tx.autoResources(j); sized != nil && *sized != j.Request() {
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
