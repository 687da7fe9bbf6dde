package checklist

// This file finds the jobs that use Docker, and would not get a private engine.

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// needsEngine reports whether a job is known to need a private engine.
func (c *checker) needsEngine(j job) bool {
	if j.Spec.StepRuntime().DockerUse().PrivateEngine {
		return true
	}

	usesEngine := func(step pipeline.Step) bool { return workflow.NeedsPrivateEngine(j.Spec, &step) }
	runsOnHost := func(n *fsm.Node) bool { // its commands reach whichever engine the host has
		return n.Executor == "process" && n.Matches(j.Spec.Labels) && j.build.state.IsolationRefusal(n, j.Job) == ""
	}
	return slices.ContainsFunc(j.Spec.Steps, usesEngine) && !slices.ContainsFunc(c.hosts(), runsOnHost)
}

// hosts returns the nodes that run jobs, and the expected machine of each pool.
func (c *checker) hosts() []*fsm.Node {
	all := slices.Collect(c.state.Nodes())
	for _, p := range c.state.Pools() {
		all = append(all, p.Node())
	}
	return slices.DeleteFunc(all, func(n *fsm.Node) bool { return n == nil || n.PlanOnly })
}

// checkEngineHosts finds the jobs that need a private engine, and that no host would give one.
func (c *checker) checkEngineHosts() {
	hosts := c.hosts()
	for _, j := range c.jobs() {
		if j.failure() != "" || !c.needsEngine(j) {
			continue
		}

		hasEngine := j.build.state.EngineHosts(j.Job)
		if hasEngine == nil {
			c.add(item{kind: kindGrant, name: string(pipeline.CapEngine), message: j.grant.NoPrivateEngine, isWarning: true}, j)
			continue
		}

		suits := func(n *fsm.Node) bool {
			_, refusal := j.build.state.Reservation(n, j.Job)
			return hasEngine(n) && n.Matches(j.Spec.Labels) && refusal == ""
		}
		if !slices.ContainsFunc(hosts, suits) {
			const message = "the job uses Docker, but no host that can run it allows the capability engine: " +
				"start a node or worker with Docker and `--allow engine`"
			c.add(item{kind: kindNode, name: string(fsm.ReasonCapability), message: message}, j)
		}
	}
}
