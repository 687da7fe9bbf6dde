package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/pipeline"
)

// followUp returns the input of a follow-up plan job.
func followUp(s *fsm.State, b *fsm.Build, j *fsm.Job) *pipeline.FollowUp {
	f := &pipeline.FollowUp{Generator: generatorOf(s, b, j)}
	if d := j.Placeholder.Deferred; d.File == "" {
		f.Deferred = d
		f.Outputs, f.Warnings = neededOutputs(s, j)
	}
	return f
}

// plannedMerge returns the merge result from which a follow-up plan job reads its file, if any. A merge that only the
// build's workflows need does not apply to its pipeline file.
func plannedMerge(s *fsm.State, b *fsm.Build, plan *fsm.Job) fsm.Merge {
	if plan.Placeholder.Workflow != nil {
		return b.Merge
	}
	hasWorkflows := false
	for j := range s.Jobs(b.ID) {
		spec := cmp.Or(j.Placeholder, j.Spec)
		if spec == nil || j.Parent != 0 {
			continue
		}
		if spec.Workflow == nil && spec.Clone.Merge {
			return b.Merge
		}
		hasWorkflows = hasWorkflows || spec.Workflow != nil
	}
	if hasWorkflows {
		return fsm.Merge{}
	}
	return b.Merge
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
// set it, and empty if no job passed. warnings is as in pipeline.FollowUp.
func neededOutputs(s *fsm.State, j *fsm.Job) (outputs, warnings map[string]string) {
	d := j.Placeholder.Deferred
	prefix := strings.TrimSuffix(j.Placeholder.Name, d.Job) // its generator's name, if it has one
	needs := make(map[string][]*fsm.Job)
	for _, seq := range j.Needs {
		if need, ok := s.Job(fsm.JobID{Build: j.ID.Build, Seq: seq}); ok && need.Kind == fsm.KindRun {
			needs[need.Spec.DeclaredName()] = append(needs[need.Spec.DeclaredName()], need)
		}
	}
	outputs, warnings = make(map[string]string, len(d.Outputs)), make(map[string]string)
	for _, ref := range d.Outputs {
		job, name, _ := pipeline.SplitOutputRef(ref)
		writer, ok := outputWriter(needs[prefix+job], name)
		if ok {
			outputs[ref] = ""
		}
		if writer == nil {
			continue
		}
		outputs[ref] = writer.Outputs[name]
		if warning := outputWarning(needs[prefix+job], writer, name); warning != "" {
			warnings[ref] = warning
		}
	}
	return outputs, nilIfEmpty(warnings)
}

// outputWriter returns the job whose value of an output wins, or nil if the output is empty or absent. ok is false if
// it is absent.
func outputWriter(jobs []*fsm.Job, name string) (writer *fsm.Job, ok bool) {
	set, passed, from := false, false, 0
	for _, j := range jobs {
		v, has := j.Outputs[name]
		// The jobs that replace placeholders are appended in any order, so their position is that of the placeholder.
		position := int(j.ID.Seq)
		if j.Parent != 0 {
			position = int(j.Parent)
		}
		if v != "" && position >= from {
			writer, from = j, position
		}
		set, passed = set || has, passed || j.CountsAsPassed()
	}
	return writer, set || !passed
}

// outputWarning says why the value that writer has stored is not all that jobs wrote, or returns "".
func outputWarning(jobs []*fsm.Job, writer *fsm.Job, name string) string {
	value := writer.Outputs[name]
	if strings.Contains(value, mask.Stars) && !slices.Contains(writer.LiteralOutputs, name) {
		return fmt.Sprintf("has %s in place of a secret of job %q; write the output without the secret, or, "+
			"if that value is not confidential, store it as a variable instead", mask.Stars, writer.Name)
	}
	for _, other := range jobs {
		if v := other.Outputs[name]; v != "" && v != value {
			return fmt.Sprintf("is the value of job %q, and the different value of job %q is lost; "+
				"give each job its own output, with a matrix value or $NARWHAL_PARALLEL_INDEX in its name", writer.Name, other.Name)
		}
	}
	return ""
}
