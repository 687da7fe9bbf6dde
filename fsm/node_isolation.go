package fsm

// This file decides which jobs may use their labels to leave containers. A job on a process node runs as narwhal's
// user, and can therefore read every secret of the cluster. A worker has none, so its token alone decides.

import (
	"fmt"
	"iter"
)

// IsolationRefusal returns the rule that keeps a job off a node without containers although its labels match, or "".
// If the cluster has Docker nodes, only labels in the repository's own files select such a node. Labels that a fork or
// another job has chosen do not.
func (s *State) IsolationRefusal(n *Node, j *Job) string {
	if n.Executor != "process" || n.Worker != nil {
		return ""
	}
	b, _ := s.Build(j.ID.Build)
	return s.policy().isolationRefusal(b, j, s.withPools(s.Nodes()), s.jobs.Get)
}

func (tx *txn) refusesWithoutIsolation(n *Node, j *Job) bool {
	return n.Executor == "process" && n.Worker == nil && tx.version >= sinceOutcomes &&
		tx.policy().isolationRefusal(tx.buildOf(j), j, tx.withPools(tx.Nodes()), tx.jobs.Get) != ""
}

func (p policy) isolationRefusal(b *Build, j *Job, nodes iter.Seq[*Node], jobs func([]byte) (*Job, bool)) string {
	fork := p.trust(b) == TrustFork
	if j.Kind != KindRun || !fork && j.Parent == 0 || !hasNode(nodes, "docker", nil) {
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
	switch labels := origin.Spec.Labels; {
	case hasNode(nodes, "process", labels) && !hasNode(nodes, "docker", labels):
		return ""
	case origin.Spec.Deferred != nil:
		return fmt.Sprintf(rule+"so labels from outputs cannot select it; "+
			"give job %s a fixed label that only such nodes have", origin.Name)
	}
	return fmt.Sprintf(rule+"so a generated file cannot select it; "+
		"give job %s, which generated this job, a label that only such nodes have", origin.Name)
}

// hasNode reports whether a node with the given executor has all the labels.
func hasNode(nodes iter.Seq[*Node], executor string, labels map[string]string) bool {
	for n := range nodes {
		if n.Executor == executor && n.Matches(labels) {
			return true
		}
	}
	return false
}
