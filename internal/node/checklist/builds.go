package checklist

// This file plans the examples, and puts each plan into a copy of the state.

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/preview"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

const maxExamples = 300

// build is the build of one example.
type build struct {
	preview.Example
	isFirst bool // it is a push of the default branch
	request preview.Build
	plan    preview.Plan

	// These are the plan's results in a copy of base.
	base, state *fsm.State
	record      *fsm.Build
	jobs        []job
}

// job is a job of a build.
type job struct {
	*fsm.Job
	preview.Note
	build *build
	grant grant.Grant
	runs  bool // here, at least under some condition
}

// readFiles reads the commit's files, and adds a build for each distinct example.
func (c *checker) readFiles(ctx context.Context) error {
	if _, isPolled := c.state.Setting(c.head.Repo, settings.Poll); !isPolled {
		c.head.Delivery = preview.AnyText
	}

	response, err := c.Preview(ctx, c.newRequest())
	c.files = response.Files
	for _, f := range c.files {
		if c.whyOff(f) == "" {
			c.addBuilds(f)
		}
	}
	return err
}

func (c *checker) addBuilds(f preview.File) {
	for _, e := range f.Examples {
		i := slices.IndexFunc(c.builds, func(b *build) bool { return reflect.DeepEqual(b.Example, e) })
		if i < 0 && len(c.builds) == maxExamples {
			message := fmt.Sprintf("some of its events are not checked, because the files have more than %d", maxExamples)
			c.add(item{kind: kindFile, name: f.Path, message: message, isWarning: true})
			return
		}
		if i < 0 {
			i = len(c.builds)
			isFirst := e.Commit.Event == fsm.EventPush && e.Commit.Ref == c.head.Ref
			c.builds = append(c.builds, &build{Example: e, isFirst: isFirst})
		}

		if request := &c.builds[i].request; f.IsPipeline {
			request.Pipeline = true
		} else {
			request.Workflows = appendNew(request.Workflows, f.Path)
		}
	}
}

// planWork returns the assignment that the plan job of an event would get.
func (c *checker) planWork(commit fsm.Commit, inputs map[string]string) (link.Work, fsm.BuildID) {
	s, b := c.state.Preview(commit, inputs, nil)
	return *sched.Work(s, fsm.AttemptRef{Job: fsm.JobID{Build: b.ID}}), b.ID
}

func (c *checker) newRequest() (r preview.Request) {
	r.Work, r.ID = c.planWork(c.head, nil)
	return r
}

// plan plans all builds, unless their plans are of the current state.
func (c *checker) plan(ctx context.Context) error {
	if c.planned == c.state || len(c.builds) == 0 {
		return nil
	}

	request := c.newRequest()
	for _, b := range c.builds {
		b.request.Work, _ = c.planWork(b.Commit, b.Inputs)
		request.Builds = append(request.Builds, b.request)
	}

	response, err := c.Preview(ctx, request)
	if err != nil {
		return err
	}
	for i, plan := range response.Plans {
		c.builds[i].plan, c.builds[i].base = plan, nil
	}
	c.planned = c.state
	return nil
}

// evaluate computes the results of the build's plan in a state.
func (b *build) evaluate(base *fsm.State) {
	if b.base == base {
		return
	}
	b.base, b.jobs = base, nil
	b.state, b.record = base.Preview(b.Commit, b.Inputs, b.plan.Jobs)

	for planned := range b.state.Jobs(b.record.ID) {
		if planned.Spec == nil {
			continue
		}

		j := job{Job: planned, build: b, runs: planned.Status == fsm.Passed}
		if note := b.plan.Notes[j.Name]; note != nil {
			j.Note = *note
		}
		if !j.runs && followsFailure(planned) {
			j.runs, j.Conditional = true, true
		}
		if j.runs {
			j.grant = b.state.JobGrant(b.record, planned)
		}
		b.jobs = append(b.jobs, j)
	}
	b.inheritConditions()
}

// followsFailure reports whether a job was skipped because its dependencies have passed.
func followsFailure(j *fsm.Job) bool {
	if j.Status != fsm.Skipped || j.Spec.Skip != "" {
		return false
	}

	w := j.Spec.Workflow
	if w == nil {
		return j.Spec.When.On == pipeline.OnFailure
	}
	isCalledLater := slices.ContainsFunc(w.Calls, func(c jobspec.Call) bool { return c.RunsIf&jobspec.Succeeded == 0 })
	return w.NotRun == "" && (w.RunsIf&jobspec.Succeeded == 0 || isCalledLater)
}

// inheritConditions marks the placeholders of a pipeline, and the dependents of conditional jobs, as conditional.
func (b *build) inheritConditions() {
	isConditional := func(seq uint32) bool { return seq > 0 && b.jobs[seq-1].Conditional }
	for changed := true; changed; {
		changed = false
		for i := range b.jobs {
			if j := &b.jobs[i]; !j.Conditional && (j.Spec.Deferred != nil || slices.ContainsFunc(j.Needs, isConditional)) {
				j.Conditional, changed = true, true
			}
		}
	}
}

// allJobs returns the jobs of all builds.
func (c *checker) allJobs() (all []job) {
	for _, b := range c.builds {
		b.evaluate(c.state)
		all = append(all, b.jobs...)
	}
	return all
}

// jobs returns those that run here.
func (c *checker) jobs() []job {
	return slices.DeleteFunc(c.allJobs(), func(j job) bool { return !j.runs })
}

// jobsBy groups the jobs that run here. A job can have any number of keys.
func (c *checker) jobsBy(keysOf func(job) []string) (keys []string, groups map[string][]job) {
	groups = make(map[string][]job)
	for _, j := range c.jobs() {
		for _, key := range keysOf(j) {
			groups[key] = append(groups[key], j)
		}
	}
	return slices.Sorted(maps.Keys(groups)), groups
}
