package sched

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// isolationCase is a build whose job "last" has labels that only the process node "host" has.
type isolationCase struct {
	name, file string
	generated  map[string]string // by the name of the generator
	fork       bool
	noDocker   bool
	reason     string // part of the refusal; empty if the job may run
}

func TestOnlyTheRepositorySelectsAProcessNode(t *testing.T) {
	const (
		steps     = "steps: [{command: x}]"
		onHost    = "jobs: {last: {labels: {node: host}, " + steps + "}}"
		generates = "generate: {file: jobs.yml, allow: [labels]}, " + steps
		fromOut   = "needs: [first], labels: {node: '${needs.first.outputs.node}'"
		first     = "jobs: {first: {" + steps + "}, "
	)
	generated := map[string]string{"gen": onHost}
	for _, c := range []isolationCase{
		{name: "own file", file: onHost},
		{name: "fork", file: onHost, fork: true, reason: "fork"},
		{name: "fork without Docker nodes", file: onHost, fork: true, noDocker: true},
		{name: "generated", file: "jobs: {gen: {" + generates + "}}", generated: generated, reason: "job gen"},
		{name: "generated on a process node", generated: generated,
			file: "jobs: {gen: {labels: {bare: metal}, " + generates + "}}"},
		{name: "generated without Docker nodes", file: "jobs: {gen: {" + generates + "}}", generated: generated,
			noDocker: true},
		{name: "generated twice", file: "jobs: {top: {" + generates + "}}", reason: "job top",
			generated: map[string]string{"top": "jobs: {gen: {" + generates + "}}", "gen": onHost}},
		{name: "output", file: first + "last: {" + fromOut + "}, " + steps + "}}", reason: "outputs"},
		{name: "output and own label", file: first + "last: {" + fromOut + ", bare: metal}, " + steps + "}}"},
		{name: "part of a label", file: first + "last: {needs: [first], " +
			"labels: {node: 'ho${needs.first.outputs.end}', bare: metal}, " + steps + "}}"},
		{name: "output through env", reason: "outputs", file: first + "last: {needs: [first], " +
			"env: {N: '${needs.first.outputs.node}'}, labels: {node: '${N}'}, " + steps + "}}"},
		{name: "matrix from an output", reason: "outputs", file: first + "last: {needs: [first], " +
			"matrix: {n: '${needs.first.outputs.list}'}, labels: {node: '${matrix.n}'}, " + steps + "}}"},
	} {
		t.Run(c.name, c.check)
	}
}

// The placeholder of a workflow has no labels, because it can stand for the different jobs of a called workflow.
func TestFixedRunnerOfAWorkflowSelectsAProcessNode(t *testing.T) {
	const file = "jobs: {first: {steps: [{command: x}]}, " +
		"last: {needs: [first], labels: {node: '${needs.first.outputs.node}'}, steps: [{command: x}]}}"
	s, planned := isolationCase{file: file}.queueLast(t)
	host, _ := s.Node("host")

	keys := make(map[string]bool)
	for _, fixed := range []bool{false, true} {
		j := *planned
		j.Spec = new(*planned.Spec)
		j.Spec.Workflow = &jobspec.Spec{FixedRunner: fixed}
		keys[s.PlacementKey(&j)] = true

		if refusal := s.IsolationRefusal(host, &j); (refusal == "") != fixed {
			t.Errorf("fixed = %t: the refusal is %q", fixed, refusal)
		}
	}
	if len(keys) != 2 {
		t.Error("the scheduler treats both jobs alike")
	}
}

// queueLast runs the case's build on n1 until the job "last" is queued.
func (c isolationCase) queueLast(t *testing.T) (*fsm.State, *fsm.Job) {
	d := newDynamicBuild(t, c.file, func(w *link.Work) fsm.Outcome {
		o := fsm.Outcome{Status: fsm.Passed, Outputs: map[string]string{"node": "host", "end": "st", "list": `["host"]`}}
		for name, file := range c.generated {
			if strings.HasSuffix(w.Spec.Name, name) {
				o.Generated, _ = pipeline.PackGenerated([]byte(file))
			}
		}
		return o
	})
	node := fsm.Node{
		ID: "host", Name: "host", Executor: "process", Capacity: pipeline.Resources{CPU: 8000, Memory: 8 << 30},
		Labels: map[string]string{"node": "host", "bare": "metal"},
	}
	d.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: node}})
	if !c.noDocker {
		d.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "z", Executor: "docker"}}})
	}
	if c.fork {
		d.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: d.id, By: "ann"}})
		commit := fsm.Commit{Repo: "acme/api", SHA: "b"}
		asFork(&commit)
		d.id = d.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "fork", Commit: commit}}).Build
	}
	for {
		for j := range d.s.Queued() {
			if j.Kind == fsm.KindRun && strings.Contains(j.Name, "last") {
				return d.s, j
			}
		}
		ref, ok := d.assign()
		if !ok {
			t.Fatalf("the job was not queued:\n%s", d)
		}
		d.finish(ref)
	}
}

// check verifies that Plan, Why and Apply agree.
func (c isolationCase) check(t *testing.T) {
	s, j := c.queueLast(t)
	fleet, want := Fleet{"host": {Connected: true}}, c.reason == ""
	if placed, _ := Plan(s, fleet, time.Now()); (len(placed) == 1) != want {
		t.Errorf("placements %+v, want admitted = %v", placed, want)
	}
	host, _ := s.Node("host")
	if why := nodeReason(newSelector(s).classOf(j), fleet["host"], host, j); why.Never == want ||
		!strings.Contains(why.Message, c.reason) {
		t.Errorf("reason %+v, want admitted = %v and %q", why, want, c.reason)
	}
	_, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{{AssignJob: &fsm.AssignJob{Job: j.ID, N: 1, Node: "host"}}})
	if errors.Is(results[0].Err, fsm.ErrNodeChanged) == want {
		t.Errorf("Apply returned %v, want admitted = %v", results[0].Err, want)
	}
}
