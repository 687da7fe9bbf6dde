package api

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/pipeline"
)

// Workflow is a GitHub Actions workflow of a commit.
type Workflow struct {
	File     string           `json:"file" example:"release.yml" doc:"Name of its file, which selects it"`
	Name     string           `json:"name,omitempty"`
	Dispatch bool             `json:"dispatch,omitempty" doc:"It lists the event workflow_dispatch, so a request can start it"`
	Inputs   []pipeline.Input `json:"inputs,omitempty" doc:"Inputs of workflow_dispatch, in file order"`
	Error    string           `json:"error,omitempty" doc:"Why it cannot start: the file is invalid, or a setting skips it"`
}

const workflowDoc = "File name of a workflow, such as release.yml. Only that workflow runs, with the event workflow_dispatch"

// applyWorkflow checks c.Workflow, which a request has set, and reduces it to the name of the file.
func applyWorkflow(s *fsm.State, c *fsm.Commit) *Problem {
	invalid := func(format string, args ...any) *Problem {
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "workflow: "+format, args...)
	}
	switch {
	case c.Workflow == "":
		return nil
	case !s.RunsWorkflows(c.Repo):
		return invalid("%s does not run workflows: turn them on with `narwhal repo set %[1]s --workflows`, after all nodes are upgraded", c.Repo)
	case c.WhenEvent != "":
		return invalid("it runs with the event workflow_dispatch: omit the event %s", c.WhenEvent)
	case c.Event != fsm.EventManual:
		return invalid("it needs a branch or tag, but the build is of %s", c.Ref)
	}
	c.Workflow = event.FileName(c.Workflow)
	return nil
}

// checkStart returns an error if the files of a commit do not accept a manual build with this workflow and these inputs.
// workflow may be empty. If the files could not be read, the plan job reports any error.
func (info *CommitInfo) checkStart(workflow string, inputs map[string]string) error {
	if info.FileError != "" {
		return nil
	}
	if workflow == "" {
		err := pipeline.CheckInputs(info.Inputs, inputs)
		if names := dispatchable(info.Workflows); err != nil && names != "" {
			return errors.New(err.Error() + "; to give inputs to a workflow, choose one: " + names)
		}
		return err
	}
	i := slices.IndexFunc(info.Workflows, func(w Workflow) bool { return w.File == workflow })
	choices := "these can be started: " + cmp.Or(dispatchable(info.Workflows), "none")
	switch {
	case i < 0:
		return errors.New("there is no workflow file " + workflow + "; " + choices)
	case info.Workflows[i].Error != "":
		return errors.New(info.Workflows[i].Error)
	case !info.Workflows[i].Dispatch:
		return errors.New(workflow + " does not list the event workflow_dispatch; " + choices)
	}
	return event.CheckInputs(workflow, info.Workflows[i].Inputs, inputs)
}

// dispatchable lists the files of the workflows that a request can start.
func dispatchable(workflows []Workflow) string {
	var files []string
	for _, w := range workflows {
		if w.Dispatch {
			files = append(files, w.File)
		}
	}
	return strings.Join(files, ", ")
}
