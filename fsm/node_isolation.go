package fsm

// This file decides which jobs may use their labels to leave containers. A job on a process node runs as narwhal's
// user, and can therefore read every secret of the cluster. A worker has none, so its token alone decides.

import (
	"fmt"
	"iter"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// IsolationRefusal returns the rule that keeps a job off a node without containers although its labels match, or "".
// Such a node ignores the job's image, so it gets no job that is meant for a Docker node. If the cluster has Docker
// nodes, only labels in the repository's own files select a member. Labels that a fork or another job has chosen do not.
//
// The result is the same for all workers without containers.
func (s *State) IsolationRefusal(n *Node, j *Job) string {
	if n.Executor != "process" || j.Kind != KindRun {
		return ""
	}
	b, _ := s.Build(j.ID.Build)
	p, nodes, isWorker := s.policy(), s.withPools(s.Nodes()), n.Worker != nil
	if !isWorker {
		if refusal := p.isolationRefusal(b, j, nodes, s.jobs.Get); refusal != "" {
			return refusal
		}
	}
	const rule = "runs jobs without a container, so it accepts only jobs that select it with a label that no Docker "
	switch {
	case !p.prefersDocker(nodes, j.Spec.Labels, b, j, isWorker):
		return ""
	case isWorker:
		return rule + "node or worker has"
	}
	return rule + "node has, such as node=" + n.Name
}

// prefersDocker reports whether the labels select a Docker node or worker that keeps j off the process members, or off
// the process workers. It does so also while it is down, drained or spent, until it leaves the cluster.
//
// A worker's executor is only its own claim, so it affects only the jobs that it may get. A Docker member that runs
// jobs keeps even those that its reservation excludes off the other members, because they hold the cluster's keys.
func (p policy) prefersDocker(nodes iter.Seq[*Node], labels map[string]string, b *Build, j *Job, toWorkers bool) bool {
	for n := range nodes {
		if n.Executor != "docker" || !n.Matches(labels) {
			continue
		}
		if runsJobsAsMember := n.Worker == nil && !n.PlanOnly; runsJobsAsMember && !toWorkers || p.isFor(n, b, j) {
			return true
		}
	}
	return false
}

func (tx *txn) refusesWithoutIsolation(n *Node, j *Job) bool {
	return n.Executor == "process" && n.Worker == nil && tx.version >= stateversion.Outcomes &&
		tx.policy().isolationRefusal(tx.buildOf(j), j, tx.withPools(tx.Nodes()), tx.jobs.Get) != ""
}

// isolationRefusal returns the rule that keeps a fork's job or a generated job off the process members, or "". For a
// fork, every Docker node and worker counts, even one that does not admit the job. So does a worker token for forks,
// because its workers come and go.
func (p policy) isolationRefusal(b *Build, j *Job, nodes iter.Seq[*Node], jobs func([]byte) (*Job, bool)) string {
	fork := p.trust(b) == TrustFork
	if j.Kind != KindRun || !fork && (j.Parent == 0 || j.hasFixedRunner()) {
		return ""
	}
	if !hasNode(nodes, func(n *Node) bool { return n.Executor == "docker" }) && (!fork || !p.hasTokenForForks()) {
		return ""
	}
	const rule = "runs jobs without a container, "
	if fork {
		return rule + "which a pull request from a fork may not do"
	}
	origin := j
	for origin.Parent != 0 {
		origin, _ = jobs(JobID{Build: b.ID, Seq: origin.Parent}.key()) // Verify checks that it exists
	}
	origin = origin.declared() // a placeholder lacks the labels that depend on outputs
	labels := origin.Spec.Labels
	isSelectedMember := func(n *Node) bool {
		return n.Executor == "process" && n.Worker == nil && !n.PlanOnly && n.Matches(labels)
	}
	switch {
	case hasNode(nodes, isSelectedMember) && !p.prefersDocker(nodes, labels, b, j, false):
		return ""
	case origin.Spec.Deferred != nil:
		return fmt.Sprintf(rule+"so labels from outputs cannot select it; "+
			"give job %s a fixed label that only such nodes have", origin.Name)
	}
	return fmt.Sprintf(rule+"so a generated file cannot select it; "+
		"give job %s, which generated this job, a label that only such nodes have", origin.Name)
}

// hasFixedRunner reports whether j is a generated job of a workflow whose labels no other job has chosen.
func (j *Job) hasFixedRunner() bool {
	return j.Spec != nil && j.Spec.Workflow != nil && j.Spec.Workflow.FixedRunner
}

func (p policy) hasTokenForForks() (found bool) {
	each(p.workerTokens, nil, func(t *WorkerToken) { found = found || slices.Contains(t.Trust, TrustFork) })
	return found
}

func hasNode(nodes iter.Seq[*Node], match func(*Node) bool) bool {
	for n := range nodes {
		if match(n) {
			return true
		}
	}
	return false
}
