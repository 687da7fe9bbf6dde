package sched

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// followUp returns the input of a follow-up plan job.
func followUp(s *fsm.State, b *fsm.Build, j *fsm.Job) *pipeline.FollowUp {
	f := &pipeline.FollowUp{Generator: generatorOf(s, b, j)}
	if d := j.Placeholder.Deferred; d.File == "" {
		f.Deferred, f.Outputs = d, neededOutputs(s, j)
	}
	return f
}

// generatorOf returns the job that generated the file of a follow-up plan job, or nil if no job did.
func generatorOf(s *fsm.State, b *fsm.Build, j *fsm.Job) *pipeline.Generator {
	for ok := true; ok && j.Parent != 0; {
		if j, ok = s.Job(fsm.JobID{Build: b.ID, Seq: j.Parent}); !ok || j.Generated == nil {
			continue
		}
		g := &pipeline.Generator{
			Name: j.Name, Pipeline: j.Spec.Pipeline, Generate: *j.Spec.Generate, Source: j.Generated,
			Labels: j.Spec.Labels, Merged: b.Merge.SHA != "",
		}
		if c, grouped := j.Group(); grouped && c.PerBuild {
			g.Concurrency = c
		}
		return g
	}
	return nil
}

// neededOutputs returns the outputs that a placeholder refers to, by reference. If several jobs of a matrix set an
// output, the last one in the matrix with a value that is not empty wins. An output is absent if a job passed and none
// set it, and empty if no job passed.
func neededOutputs(s *fsm.State, j *fsm.Job) map[string]string {
	d := j.Placeholder.Deferred
	prefix := strings.TrimSuffix(j.Placeholder.Name, d.Job) // its generator's name, if it has one
	needs := make(map[string][]*fsm.Job)
	for _, seq := range j.Needs {
		if need, ok := s.Job(fsm.JobID{Build: j.ID.Build, Seq: seq}); ok && need.Kind == fsm.KindRun {
			needs[need.Spec.DeclaredName()] = append(needs[need.Spec.DeclaredName()], need)
		}
	}
	outputs := make(map[string]string, len(d.Outputs))
	for _, ref := range d.Outputs {
		job, name, _ := pipeline.SplitOutputRef(ref)
		if value, ok := mergedOutput(needs[prefix+job], name); ok {
			outputs[ref] = value
		}
	}
	return outputs
}

func mergedOutput(jobs []*fsm.Job, name string) (value string, ok bool) {
	set, passed, from := false, false, 0
	for _, j := range jobs {
		v, has := j.Outputs[name]
		// The jobs that replace placeholders are appended in any order, so their position is that of the placeholder.
		position := int(j.ID.Seq)
		if j.Parent != 0 {
			position = int(j.Parent)
		}
		if v != "" && position >= from {
			value, from = v, position
		}
		set, passed = set || has, passed || j.Status == fsm.Passed
	}
	return value, set || !passed
}
