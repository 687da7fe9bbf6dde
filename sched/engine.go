package sched

// This file places jobs by their Docker engine. A job that is granted a private engine runs only on the hosts that give
// it one, unless none of them could run it. The jobs of workflows take turns on the engine of a host.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// withholdsEngine reports whether the class's jobs would lack a private engine on n, and could have one elsewhere.
func (class *jobClass) withholdsEngine(n *fsm.Node) bool {
	if !class.knowsEngineHosts {
		class.knowsEngineHosts = true
		class.engineHosts = class.findEngineHosts()
	}
	return class.engineHosts != nil && !class.engineHosts(n)
}

// findEngineHosts returns fsm.State.EngineHosts if one of those nodes or pools could run the class's jobs, or else nil.
// A host counts also while it is busy, drained, silent or spent, so that the result of a job does not depend on the load.
func (class *jobClass) findEngineHosts() func(*fsm.Node) bool {
	s, j := class.sel.state, class.job
	hasEngine := s.EngineHosts(j)
	if hasEngine == nil {
		return nil
	}

	couldRun := func(n *fsm.Node) bool {
		return hasEngine(n) && fits(j.Request(), n.Capacity) && n.Matches(j.Spec.Labels) && n.Allows(j) &&
			lastingRefusal(s, n, j) == ""
	}
	if slices.ContainsFunc(class.sel.nodes, couldRun) || slices.ContainsFunc(poolNodes(s), couldRun) ||
		slices.ContainsFunc(class.absentWorkers(), couldRun) {
		return hasEngine
	}
	return nil
}

// absentWorkers returns a worker that fits the class's jobs for each reusable token that has none at the moment. An ephemeral
// worker leaves after its job, and the next one joins later.
func (class *jobClass) absentWorkers() (workers []*fsm.Node) {
	s, j := class.sel.state, class.job
	b, _ := s.Build(j.ID.Build)
	labels := map[string]string{"os": "linux", "arch": cmp.Or(j.Spec.Labels["arch"], "amd64")}

	for token := range s.WorkerTokens() {
		isExpired := !token.Expires.IsZero() && token.Expires.Before(b.CreatedAt)
		if token.SingleUse || token.Pool != "" || isExpired || !slices.Contains(token.Allow, string(pipeline.CapEngine)) {
			continue
		}

		id := token.ID()
		if !slices.ContainsFunc(class.sel.nodes, func(n *fsm.Node) bool { return n.Worker != nil && n.Worker.Token == id }) {
			workers = append(workers, new(token.Registration(fsm.Node{Capacity: j.Request(), Allow: token.Allow, Labels: labels})))
		}
	}
	return workers
}

// engineReason returns the reason for a node for which withholdsEngine is true.
func engineReason(s *fsm.State, n *fsm.Node, j *fsm.Job) fsm.Reason {
	fix := "restart it with `narwhal node --allow engine`"
	switch b, _ := s.Build(j.ID.Build); {
	case s.Trust(b) == fsm.TrustFork:
		fix = "a fork's job has one only on an ephemeral worker that allows engine"
	case n.Executor == "process":
		fix = "it runs jobs without containers"
	case n.Worker != nil:
		fix = "use a token and a worker with --allow engine"
	}

	message := "has no private Docker engine for the job, which waits for a host that has one: " + fix
	return fsm.Reason{Code: fsm.ReasonCapability, Never: true, Message: message}
}

// awaitsTurn reports whether the class's jobs must wait for another job that uses the engine of the node's host.
func (class *jobClass) awaitsTurn(c *candidate) bool {
	return class.takesTurns && c.isTurnTaken(class.sel.state)
}

func (c *candidate) isTurnTaken(s *fsm.State) bool {
	if !c.knowsTurn {
		c.knowsTurn = true
		c.turnTaken = s.TurnHolder(c.node) != nil
	}
	return c.turnTaken
}

// takeTurn records that a job of the class was assigned to the node. awaitsTurn must have been false.
func (class *jobClass) takeTurn(c *candidate, j *fsm.Job) {
	if class.takesTurns && c.node.TakesTurns(j) {
		c.turnTaken = true
	}
}

// turnReason returns the reason for a job that waits for its turn on a node.
func turnReason(s *fsm.State, n *fsm.Node, j *fsm.Job) (fsm.Reason, bool) {
	if !n.TakesTurns(j) {
		return fsm.Reason{}, false
	}
	holder := s.TurnHolder(n)
	if holder == nil {
		return fsm.Reason{}, false
	}

	return fsm.Reason{Code: fsm.ReasonBusy, Message: fmt.Sprintf("job %s is using the host's Docker engine, on which the "+
		"jobs of workflows take turns; with the capability engine, each has its own", holder.ID)}, true
}
