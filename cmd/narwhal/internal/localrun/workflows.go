package localrun

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/localsource"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// UsageError reports flags that do not fit the repository's workflows.
type UsageError string

// Error implements error.
func (e UsageError) Error() string { return string(e) }

// wantsWorkflows reports whether the build runs workflows, if the repository has any.
func (r *localRun) wantsWorkflows(hasPipeline bool) bool {
	s := r.cfg.Simulation
	if s.Workflow != "" || s.Event == event.Dispatch {
		return true
	}
	if on, err := strconv.ParseBool(r.cfg.Settings[settings.Workflows]); err == nil {
		return on
	}
	return !hasPipeline && r.cfg.PipelinePath == ""
}

// checkWorkflows reads the workflows, and selects one if the flags name it or the event requires it. An invalid file is
// an error only if it is named. Otherwise it fails as a job of the build.
func (r *localRun) checkWorkflows(root localsource.Dir) error {
	paths, err := workflow.Find(root, "")
	if err != nil {
		return err
	}
	named := r.cfg.Simulation.Workflow
	for _, file := range paths {
		name := event.FileName(file)
		if named != "" && !slices.Contains([]string{file, name, strings.TrimSuffix(name, path.Ext(name))}, path.Clean(named)) {
			continue
		}
		data, err := root.ReadFile(file)
		if err != nil {
			return err
		}
		w, errs := workflow.Read(file, data)
		if len(errs) > 0 && named != "" {
			return errs
		}
		if len(errs) == 0 {
			r.workflows = append(r.workflows, w)
		}
	}
	if named != "" && len(r.workflows) == 0 {
		return UsageError(fmt.Sprintf("--workflow %q: no such workflow; valid workflows: %s", named,
			cmp.Or(strings.Join(paths, ", "), "none")))
	}
	r.hasWorkflows = len(paths) > 0
	return r.selectWorkflow()
}

// selectWorkflow sets r.workflow if the build is for a single one.
func (r *localRun) selectWorkflow() error {
	s := r.cfg.Simulation
	name := string(s.Event)
	manual := s.event() == "" || s.Event == fsm.EventManual
	if manual && r.file == nil && len(r.cfg.Inputs) > 0 || s.Event == fsm.EventManual && s.Workflow != "" {
		name = event.Dispatch
	}
	if name != event.Dispatch && (name != event.Schedule || r.file != nil || !r.hasWorkflows) {
		if s.Workflow != "" {
			r.workflow = r.workflows[0]
		}
		return nil
	}
	var files []string
	for _, w := range r.workflows {
		if w.Event(name) != nil {
			r.workflow, files = w, append(files, event.FileName(w.Path))
		}
	}
	switch {
	case len(files) == 0:
		return UsageError(fmt.Sprintf(`%s lists %s in "on"`, noneOf(s.Workflow), name))
	case len(files) > 1:
		return UsageError(fmt.Sprintf("several workflows have the event %s; choose one with --workflow: %s", name,
			strings.Join(files, ", ")))
	case name == event.Schedule:
		return nil
	}
	inputs, _ := event.Inputs(r.workflow)
	return checkInputNames(inputs, r.cfg.Inputs)
}

func noneOf(named string) string {
	if named == "" {
		return "no workflow"
	}
	return "no workflow named " + named
}

// defaultWorkflowEvent returns the first event that starts a workflow: workflow_dispatch for a selected one, a push of
// the branch, a pull request from it, or another event of the selected one.
func (r *localRun) defaultWorkflowEvent(c fsm.Commit, defaultBranch string) fsm.Event {
	const simulating = "simulating the event %s; choose another with --event"
	if r.workflow != nil && r.workflow.Event(event.Dispatch) != nil {
		return fsm.EventManual
	}
	for _, e := range []fsm.Event{fsm.EventPush, fsm.EventPullRequest} {
		c.Event, c.Base = e, defaultBranch
		work := &link.Work{Commit: c, DefaultBranch: defaultBranch}
		starts := func(w *workflow.Workflow) bool {
			result, err := event.Match(w, work, func() ([]string, bool, error) { return nil, false, nil })
			return err == nil && result.Skip == ""
		}
		if slices.ContainsFunc(r.workflows, starts) {
			r.out.Notef(simulating, e)
			return e
		}
	}
	for _, name := range []string{event.Schedule, event.MergeGroup} {
		if r.workflow != nil && r.workflow.Event(name) != nil {
			r.out.Notef(simulating, name)
			return fsm.Event(name)
		}
	}
	return fsm.EventPush
}

// simulateForWorkflows adds the selected workflow to c, and translates the events that only workflows have.
func (r *localRun) simulateForWorkflows(c fsm.Commit, base string) fsm.Commit {
	switch c.Event {
	case event.Dispatch:
		c.Event = fsm.EventManual
	case event.MergeGroup:
		c.Event, c.Base, c.PullRequest = fsm.EventPullRequest, base, 1
		c.Ref = "refs/heads/gh-readonly-queue/" + base + "/pr-1-" + c.SHA
	}
	if r.workflow == nil {
		return c
	}
	c.Workflow = r.workflow.Path
	if on := r.workflow.Event(event.Schedule); c.Event == fsm.EventSchedule && on != nil && len(on.Schedules) > 0 {
		c.Cron = on.Schedules[0].Cron
	}
	return c
}

// keepSelectedWorkflow removes the other jobs from a first plan. A cluster has no push or pull request of one workflow.
func (r *localRun) keepSelectedWorkflow(p *pipeline.Pipeline) error {
	if r.workflow == nil || p.FollowUp {
		return nil
	}
	p.Jobs = slices.DeleteFunc(p.Jobs, func(j pipeline.Job) bool { return j.Workflow == nil || j.Workflow.File != r.workflow.Path })
	if len(p.Jobs) == 0 {
		return fmt.Errorf("%s does not start for this event and ref; choose others with --event, --branch or --tag", r.workflow.Path)
	}
	return nil
}
