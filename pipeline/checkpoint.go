package pipeline

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// maxCheckpoints limits the checkpoints of a job. Each is a copy of the workspace on two nodes.
const maxCheckpoints = 10

// HasCheckpoints reports whether any step of the job has "checkpoint: true".
func (j *Job) HasCheckpoints() bool {
	return slices.ContainsFunc(j.Steps, func(s Step) bool { return s.Checkpoint })
}

// checkCheckpoints reports the checkpoints from which a job could not continue. items are the nodes of the steps.
func (r *reader) checkCheckpoints(steps []Step, items []*yaml.Node) {
	count := 0
	for i := range steps {
		step := &steps[i]
		if !step.Checkpoint {
			continue
		}
		at := r.valueOf(items[i], "checkpoint")
		action := slices.IndexFunc(steps[:i], func(s Step) bool { return s.runtimeKey() != "" })
		switch count++; {
		case action >= 0:
			r.errorf(at, noCheckpoint, "the earlier step "+quote(steps[action].Name), steps[action].runtimeKey())
		case count == maxCheckpoints+1:
			r.errorf(at, "checkpoint: a job can have at most %d checkpoints; keep those after the slowest steps",
				maxCheckpoints)
		case i == len(steps)-1:
			r.errorf(at, `checkpoint: step %s is the last step, so there is nothing to resume; `+
				`move "checkpoint" to an earlier step, or remove it`, quote(step.Name))
		case !r.runsAfterSuccess(r.valueOf(items[i], "when")):
			r.errorf(at, `checkpoint: step %s runs only if the job has failed or was stopped, and no checkpoint is saved `+
				`then; remove "checkpoint"`, quote(step.Name))
		default:
			r.checkRunsAlone(steps, i, at)
		}
	}
}

// checkRunsAlone reports a step that can run at the same time as the checkpoint step i. The copy of the workspace
// would contain only a part of that step's work.
func (r *reader) checkRunsAlone(steps []Step, i int, at *yaml.Node) {
	const message = `checkpoint: step %s can run in parallel with step %s, so the workspace could change while it is ` +
		`saved; add %s to the "needs" of %s`
	name := quote(steps[i].Name)
	if k, found := unawaitedStep(steps, i); found {
		other := quote(steps[k].Name)
		r.errorf(at, message, name, other, other, name)
		return
	}
	for _, later := range steps[i+1:] { // a step that needs a step after i waits for i too
		if later.Parallel && !slices.ContainsFunc(later.Needs, func(need int) bool { return need >= i }) {
			other := quote(later.Name)
			r.errorf(at, message, name, other, name, other)
			return
		}
	}
}

// unawaitedStep returns the last step before i that step i does not wait for, directly or indirectly.
func unawaitedStep(steps []Step, i int) (step int, found bool) {
	for k, awaited := range slices.Backward(steps[i].awaited(steps[:i])) {
		if !awaited {
			return k, true
		}
	}
	return 0, false
}

// valueOf returns the value of a step's key, or nil.
func (r *reader) valueOf(step *yaml.Node, key string) *yaml.Node {
	for _, e := range r.merged(resolve(step), "step") {
		if e.key == key {
			return e.value
		}
	}
	return nil
}

// runsAfterSuccess reports whether a step's "when", which may be nil, lets it run in a job that has not failed.
func (r *reader) runsAfterSuccess(when *yaml.Node) bool {
	var conditions []condition
	valid := false
	if when != nil {
		r.ignoreErrors(func() { conditions, valid = r.conditions(when) }) // they were reported with the step
	}
	return !valid || slices.ContainsFunc(conditions, func(c condition) bool { return c.success })
}

// checkResume reports "on_node_loss: resume" in a job without checkpoints. As a top-level default for several jobs, it
// applies only to those that have checkpoints.
func (r *reader) checkResume(job *Job, f *File, decl *jobDecl) {
	if job.OnNodeLoss != NodeLossResume || job.HasCheckpoints() || len(job.Steps) == 0 {
		return
	}
	job.OnNodeLoss = NodeLossRerun
	own := decl.settings
	if f.top.body != nil && f.top.body.key == "steps" {
		own = f.top.settings
	}
	for _, e := range own {
		if e.key == "on_node_loss" {
			r.errorf(e.value, `on_node_loss: "resume" needs a checkpoint; add "checkpoint: true" to the step after which `+
				`the job can continue`)
		}
	}
}
