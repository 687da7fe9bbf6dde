package sched

import "github.com/codepr/narwhal/fsm"

// selector decides which nodes a job's labels select.
//
// A process node runs jobs on its host and ignores their image. If the cluster has Docker nodes, a job therefore
// selects a process node only with labels that no Docker node has. Docker nodes count while they are down or drained,
// until they leave the cluster. A pool of Docker workers counts even if it has no machines.
type selector struct {
	state  *fsm.State
	docker []*fsm.Node
}

func newSelector(s *fsm.State) selector {
	sel := selector{state: s}
	for n := range s.Nodes() {
		if n.Executor == "docker" {
			sel.docker = append(sel.docker, n)
		}
	}
	for _, n := range poolNodes(s) {
		if n.Executor == "docker" {
			sel.docker = append(sel.docker, n)
		}
	}
	return sel
}

// allows reports whether a job's labels select n, n allows its capabilities, and n's executor and reservation admit
// it. j must not be a plan job.
func (sel selector) allows(j *fsm.Job, n *fsm.Node) bool {
	return sel.selects(j.Spec.Labels, n) && n.Allows(j) && admits(sel.state, n, j) &&
		sel.state.IsolationRefusal(n, j) == ""
}

// selects reports whether a job with the given labels may run on n.
func (sel selector) selects(labels map[string]string, n *fsm.Node) bool {
	if !n.Matches(labels) {
		return false
	}
	if n.Executor != "process" {
		return true
	}
	for _, docker := range sel.docker {
		if docker.Matches(labels) {
			return false
		}
	}
	return true
}
