package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// selector decides which nodes may run which jobs in one state. A long queue consists of few classes of jobs, so the
// selector applies the rules only once for each class and node. It is not safe for concurrent use.
type selector struct {
	state   *fsm.State
	nodes   []*fsm.Node
	classes map[classKey]*jobClass
}

type classKey struct {
	placement string // see fsm.State.PlacementKey
	request   pipeline.Resources
	version   uint // see requiredVersion
}

// jobClass stands for all jobs that may run on the same nodes, and request the same resources.
type jobClass struct {
	sel      *selector
	job      *fsm.Job  // one of the jobs
	version  uint      // see requiredVersion
	verdicts []verdict // by index in sel.nodes
	// processWorkers is the isolation refusal of all process workers, or nil until it is needed.
	processWorkers *string
	avoided        []fsm.NodeID // see round.classOf

	engineHosts      func(*fsm.Node) bool // see withholdsEngine
	knowsEngineHosts bool
	takesTurns       bool // on a node with the default; see fsm.Node.TakesTurns
}

type verdict uint8

const (
	undecided verdict = iota
	suitable
	unsuitable
)

func newSelector(s *fsm.State) *selector {
	return &selector{state: s, nodes: slices.Collect(s.Nodes()), classes: make(map[classKey]*jobClass)}
}

func (sel *selector) classOf(j *fsm.Job) *jobClass {
	key := classKey{sel.state.PlacementKey(j), j.Request(), requiredVersion(sel.state, j)}
	class := sel.classes[key]
	if class == nil {
		class = &jobClass{sel: sel, job: j, version: key.version, verdicts: make([]verdict, len(sel.nodes))}
		class.takesTurns = new(fsm.Node).TakesTurns(j)
		sel.classes[key] = class
	}
	return class
}

// fitsSomeNode reports whether any node or pool could run the job when idle. A trigger job needs no node.
func (sel *selector) fitsSomeNode(j *fsm.Job) bool {
	if j.IsTrigger() {
		return true
	}
	class := sel.classOf(j)
	for i := range sel.nodes {
		if class.fitsIdle(i) {
			return true
		}
	}
	return slices.ContainsFunc(poolNodes(sel.state), class.fitsCapacityOf)
}

// fitsIdle reports whether the node with index i could run the class's jobs if it had no other jobs.
func (class *jobClass) fitsIdle(i int) bool {
	if class.verdicts[i] == undecided {
		class.verdicts[i] = unsuitable
		if class.fitsCapacityOf(class.sel.nodes[i]) {
			class.verdicts[i] = suitable
		}
	}
	return class.verdicts[i] == suitable && (len(class.avoided) == 0 || !class.avoids(class.sel.nodes[i]))
}

func (class *jobClass) avoids(n *fsm.Node) bool { return slices.Contains(class.avoided, n.ID) }

func (class *jobClass) fitsCapacityOf(n *fsm.Node) bool {
	return fits(class.job.Request(), n.Capacity) && class.allowedOn(n)
}

// allowedOn reports whether the rules let the class's jobs run on a node, regardless of its resources.
func (class *jobClass) allowedOn(n *fsm.Node) bool {
	s, j := class.sel.state, class.job
	if j.Kind == fsm.KindPlan {
		return n.Worker == nil && admits(s, n, j)
	}
	return n.Matches(j.Spec.Labels) && n.Allows(j) && admits(s, n, j) && class.isolationRefusal(n) == "" &&
		!class.withholdsEngine(n)
}

// isolationRefusal returns fsm.State.IsolationRefusal, which visits all nodes for each process node.
func (class *jobClass) isolationRefusal(n *fsm.Node) string {
	if n.Worker == nil || n.Executor != "process" {
		return class.sel.state.IsolationRefusal(n, class.job)
	}
	if class.processWorkers == nil {
		refusal := class.sel.state.IsolationRefusal(n, class.job)
		class.processWorkers = &refusal
	}
	return *class.processWorkers
}
