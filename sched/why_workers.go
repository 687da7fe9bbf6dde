package sched

// This file has the parts of Why that differ for workers.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

func kindOf(n *fsm.Node) string {
	if n.Worker != nil {
		return "worker"
	}
	return "node"
}

// lastingRefusal returns the refusal of fsm.State.Reservation, except that a worker is spent.
func lastingRefusal(s *fsm.State, n *fsm.Node, j *fsm.Job) string {
	if n.Spent() {
		if token, ok := s.WorkerToken(n.Worker.Token); ok {
			return s.WorkerRefusal(token, j)
		}
	}
	_, refusal := s.Reservation(n, j)
	return refusal
}

// mergeWorkers returns the reasons with one entry for all workers of a token or pool that have the same code. The entry
// has the ID of the first of them. reasons has one for each of sel.nodes.
func mergeWorkers(sel *selector, reasons []fsm.Reason) (merged []fsm.Reason) {
	type key struct {
		origin string
		code   fsm.ReasonCode
		never  bool
	}
	type group struct {
		first       fsm.Reason
		index, size int // index is in merged
		differs     bool
	}
	groups := make(map[key]*group)
	for i, r := range reasons {
		k := key{workerOrigin(sel.state, sel.nodes[i]), r.Code, r.Never}
		g := groups[k]
		if g == nil || k.origin == "" {
			groups[k] = &group{first: r, index: len(merged), size: 1}
			merged = append(merged, r)
			continue
		}
		g.size++
		g.differs = g.differs || r.Message != g.first.Message
	}
	for k, g := range groups {
		if g.size > 1 {
			merged[g.index].Name = fmt.Sprintf("%d workers of %s", g.size, k.origin)
		}
		if g.differs {
			merged[g.index].Message = fmt.Sprintf("%s (on %s; similar on the others)", g.first.Message, g.first.Name)
		}
	}
	return merged
}

// workerOrigin names the pool or else the token of a worker. It returns "" for a member.
func workerOrigin(s *fsm.State, n *fsm.Node) string {
	if n.Worker == nil {
		return ""
	}
	switch token, ok := s.WorkerToken(n.Worker.Token); {
	case !ok:
		return "revoked tokens"
	case token.Pool != "":
		return "pool " + token.Pool
	default:
		return "token " + token.Name
	}
}

// workerSummary returns the summary for a job that can never run in a cluster whose members run no jobs of its kind, or
// "" in other clusters.
func workerSummary(sel *selector, j *fsm.Job, reasons []fsm.Reason) string {
	isWorker := func(n *fsm.Node) bool { return n.Worker != nil }
	runsKind := func(n *fsm.Node) bool { return n.Worker == nil && (!n.PlanOnly || j.Kind == fsm.KindPlan) }
	switch {
	case slices.ContainsFunc(sel.nodes, runsKind):
		return ""
	case j.Kind == fsm.KindPlan:
		return "no node can plan the build, and workers run no plan jobs: start a node with `narwhal node --plan-only`"
	case !slices.ContainsFunc(sel.nodes, isWorker) && len(poolNodes(sel.state)) == 0:
		return "all nodes have --plan-only, and no worker has joined: start one with `narwhal worker`"
	case !slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return r.Code != fsm.ReasonReservedFor }):
		b, _ := sel.state.Build(j.ID.Build)
		return fmt.Sprintf("no worker's token admits the job: start a worker with a token for %s and the trust level %s",
			j.Repo, sel.state.WorkerTrust(b))
	case slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return r.Code == fsm.ReasonCapability }):
		return "no suitable worker allows the job's capabilities: both its token and its --allow must have them"
	}
	return "no worker can run the job, even when idle: change its labels or resources, or add a worker"
}
