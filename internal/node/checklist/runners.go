package checklist

// This file finds the rules of the setting runs-on, and the nodes, that the jobs lack.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/sched"
)

const maxNodeReasons = 3

// ruleSyntax matches the characters that could have a meaning in a rule, or make it a flag.
var ruleSyntax = lazyregexp.New(`^-|[^\w./-]`)

// rulePattern returns the pattern for a name from a workflow.
func rulePattern(name string) string { return ruleSyntax.ReplaceAllString(name, "?") }

// addRule adds an item whose command is a rule of runs-on, and assumes that rule.
func (c *checker) addRule(it item, rule string, jobs ...job) {
	it.command = c.command("config", "set", settings.RunsOn, rule, "--add")
	if !c.add(it, jobs...) {
		return
	}

	if own, ok := c.state.Setting(c.head.Repo, settings.RunsOn); ok && own.Repo == c.head.Repo {
		rule += "\n" + own.Value
	}
	c.assume(settings.RunsOn, rule)
}

// suggestedRule matches the planner's advice for a runner or an action that it cannot run.
var suggestedRule = lazyregexp.New(`add the rule "((?:uses=)?\w[\w./-]*) skip" to the setting runs-on$`)

// checkSkipRules supplies the rules that a repository from an earlier release lacks.
func (c *checker) checkSkipRules() {
	if r, ok := c.state.Repo(c.head.Repo); !ok || r.SkipsUnsupported {
		return
	}

	const message = "it cannot run here; the command leaves it to the forge"
	for _, j := range c.jobs() {
		if m := suggestedRule.FindStringSubmatch(j.failure()); m != nil {
			c.addRule(item{kind: kindLabel, name: m[1], message: message}, m[1]+" skip", j)
		}
	}
}

// hardwareLabel matches a label for which a success on another machine would be a false result.
var hardwareLabel = lazyregexp.New(`(^|[^a-z])(arm|aarch64|riscv|s390|ppc|gpu|cuda|freebsd)`)

func (c *checker) checkLabels() {
	labels, jobs := c.jobsBy(func(j job) []string { return j.RunsOn })
	for _, label := range labels {
		runners := jobs[label][0].build.request.Work.Workflow.Runners
		rules, _ := runson.Parse(runners.Labels...) // the planner reports the error
		machine, unknown := rules.Resolve([]string{label}, runners.AMD64)
		if len(machine.Labels) == 0 || c.hasLabels(machine.Labels) {
			continue
		}

		it := item{kind: kindLabel, name: strings.ToLower(label)}
		pattern := rulePattern(it.name)
		missing := fmt.Sprintf("no node has the label %s=true; start one with that --label, or ", it.name)
		deploys := slices.ContainsFunc(jobs[label], func(j job) bool { return j.Environment() != "" }) // maybe to its own host

		switch arch := machine.Labels["arch"]; {
		case len(unknown) > 0 && (deploys || hardwareLabel.MatchString(it.name)):
			it.message = missing + "leave its jobs to the forge"
			c.addRule(it, pattern+" skip", jobs[label]...)
		case len(unknown) > 0:
			it.message = missing + "run its jobs on any node"
			c.addRule(it, pattern+" label."+pattern+"=", jobs[label]...)
		case arch != "" && !c.hasLabels(map[string]string{"arch": arch}):
			it.message = "no node has the architecture " + arch + "; add one, or leave its jobs to the forge"
			c.addRule(it, pattern+" skip", jobs[label]...)
		}
	}
}

// hasLabels reports whether a node, a pool or a worker token has the labels. checkNodes applies the other rules.
func (c *checker) hasLabels(labels map[string]string) bool {
	nodes := slices.Collect(c.state.Nodes())
	for _, p := range c.state.Pools() {
		nodes = append(nodes, p.Node())
	}
	for t := range c.state.WorkerTokens() {
		nodes = append(nodes, &fsm.Node{Labels: t.Labels})
	}
	return slices.ContainsFunc(nodes, func(n *fsm.Node) bool { return n != nil && n.Matches(labels) })
}

// checkDependents finds the jobs that need one that is not run here. It advises "skip", because with "run" a release
// would not wait for its tests.
func (c *checker) checkDependents() {
	for _, j := range c.allJobs() {
		if j.Cause != fsm.CauseNeedsNotRun {
			continue
		}

		name := j.Spec.Pipeline + "/" + j.Spec.Workflow.Key
		cause, _, _ := strings.Cut(j.Message, "; add the rule")
		message := cause + `; leave it to the forge too, or write "run" for "skip" to run it regardless`
		c.addRule(item{kind: kindJob, name: name, message: message}, "job="+rulePattern(name)+" skip", j)
	}
}

// checkNodes finds the jobs that no node could run even when idle.
func (c *checker) checkNodes() {
	for _, b := range c.builds {
		b.evaluate(c.state)

		var jobs []*fsm.Job
		for _, j := range b.jobs {
			if j.runs && j.failure() == "" {
				jobs = append(jobs, j.Job)
			}
		}

		for i, reasons := range sched.WhyNever(b.state, jobs...) {
			if len(reasons) > 0 {
				c.add(nodeItem(reasons), b.jobs[jobs[i].ID.Seq-1])
			}
		}
	}
}

// nodeItem describes a result of sched.WhyNever.
func nodeItem(reasons []fsm.Reason) item {
	last := len(reasons) - 1
	parts := []string{reasons[last].Message}
	for _, r := range reasons[:min(last, maxNodeReasons)] {
		parts = append(parts, strings.TrimPrefix(r.Name+": "+r.Message, ": "))
	}
	return item{kind: kindNode, name: string(reasons[0].Code), message: strings.Join(parts, "; ")}
}
