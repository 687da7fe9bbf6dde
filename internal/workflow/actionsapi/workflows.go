package actionsapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// workflow is a workflow of the repository.
type workflow struct{ path, name string }

func (w workflow) file() string { return path.Base(w.path) }

// workflowPath returns the path of the workflow with a file name, in the directory that the job's own workflow has.
func (c *call) workflowPath(file string) string {
	dir := ".github/workflows"
	if own := c.job.Spec.Workflow; own != nil {
		dir = path.Dir(own.File)
	}
	return path.Join(dir, path.Base(file))
}

// currentWorkflows returns the workflows of the default branch.
func (c *call) currentWorkflows(ctx context.Context) (all []workflow, err error) {
	if err := c.checkRead(); err != nil {
		return nil, err
	}
	names, err := c.Workflows(ctx, c.state, c.job.Repo)
	if err != nil {
		return nil, errorf(http.StatusBadGateway, "cannot list the workflows: %v", err)
	}

	for _, file := range slices.Sorted(maps.Keys(names)) {
		all = append(all, workflow{c.workflowPath(file), cmp.Or(names[file], c.workflowPath(file))})
	}
	return all, nil
}

func (c *call) listWorkflows(ctx context.Context) error {
	all, err := c.currentWorkflows(ctx)
	if err != nil {
		return err
	}
	return respondWithPage(c, "workflows", all, c.workflowView)
}

// findWorkflow prefers the runs to the remote, because `gh run watch` asks every few seconds.
func (c *call) findWorkflow(ctx context.Context, id uint64) (workflow, error) {
	for _, r := range c.ownRuns() {
		if jobspec.WorkflowID(r.File) == id {
			return workflow{r.File, r.Name}, nil
		}
	}

	if !c.runsWorkflows() {
		return workflow{}, errForge
	}
	if err := c.checkRead(); err != nil {
		return workflow{}, err
	}

	var unnamed workflow // from a run that is untrusted or has no plan
	for r := range c.recentRuns(history.Query{}) {
		if jobspec.WorkflowID(r.File) != id {
			continue
		}
		if len(r.build.Runs) > 0 && c.grant.WhyUntrusted(r.build) == "" {
			return workflow{r.File, r.Name}, nil
		}
		unnamed = workflow{r.File, r.File}
	}

	all, err := c.currentWorkflows(ctx)
	for _, w := range append(all, unnamed) {
		if w.path != "" && jobspec.WorkflowID(w.path) == id {
			return w, nil
		}
	}
	return workflow{}, cmp.Or(err, errorf(http.StatusNotFound, "the default branch of %s has no such workflow", c.job.Repo))
}

// runsAtForge reports whether the workflow with a file name is left to the forge.
func (c *call) runsAtForge(file string) bool {
	return !c.runsWorkflows() || settings.For(c.state, c.job.Repo).SkippedWorkflows().Reason(file) != ""
}

// serveWorkflow serves the workflow with an ID, a file name or an escaped path.
func (c *call) serveWorkflow(ctx context.Context, name, rest string) error {
	id, err := strconv.ParseUint(name, 10, 64)
	if err != nil {
		file, _ := url.PathUnescape(name) // no workflow has the empty name
		if c.runsAtForge(file) {
			return errForge
		}
		id = jobspec.WorkflowID(file)
	}
	if id < firstID {
		return errForge
	}

	w, err := c.findWorkflow(ctx, id)
	switch {
	case err != nil:
		return err
	case c.isGet() && rest == "":
		return respond(c, c.workflowView(w))
	case c.runsAtForge(w.file()):
		c.response.Path = path.Join("workflows", url.PathEscape(w.file()), rest)
		return errForge
	case c.isGet() && rest == "runs":
		return c.listRuns(w.file())
	case c.request.Method == http.MethodPost && rest == "dispatches":
		return c.dispatch(ctx, w.file())
	}
	return c.notServed()
}
