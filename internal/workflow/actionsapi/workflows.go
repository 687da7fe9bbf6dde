package actionsapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/settings"
)

// workflow is a workflow of the repository.
type workflow struct{ path, name string }

func (w workflow) file() string { return path.Base(w.path) }

// workflowID derives an ID from a file's name. It has at most 15 digits, like the numbers in expressions.
func workflowID(file string) uint64 {
	sum := sha256.Sum256([]byte(path.Base(file)))
	return firstID + binary.BigEndian.Uint64(sum[:])>>16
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

	dir := ".github/workflows"
	if own := c.job.Spec.Workflow; own != nil {
		dir = path.Dir(own.File)
	}
	for _, file := range slices.Sorted(maps.Keys(names)) {
		all = append(all, workflow{path.Join(dir, file), cmp.Or(names[file], path.Join(dir, file))})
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
		if workflowID(r.File) == id {
			return workflow{r.File, r.Name}, nil
		}
	}

	if !c.runsWorkflows() {
		return workflow{}, errForge
	}
	if err := c.checkRead(); err != nil {
		return workflow{}, err
	}

	var untrusted workflow // only its path is used
	for r := range c.recentRuns(history.Query{}) {
		if workflowID(r.File) != id {
			continue
		}
		if c.grant.WhyUntrusted(r.build) == "" {
			return workflow{r.File, r.Name}, nil
		}
		untrusted = workflow{r.File, r.File}
	}

	all, err := c.currentWorkflows(ctx)
	for _, w := range append(all, untrusted) {
		if w.path != "" && workflowID(w.path) == id {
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
		id = workflowID(file)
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

func (c *call) dispatch(ctx context.Context, file string) error {
	refuse := func(status int, reason string) error { return errorf(status, "cannot start %s: %s", file, reason) }
	if c.grant.NoDispatch != "" {
		return refuse(http.StatusForbidden, c.grant.NoDispatch)
	}

	ref, inputs, err := c.readDispatch()
	if err != nil {
		return refuse(http.StatusUnprocessableEntity, err.Error())
	}
	commit, err := c.Resolve(ctx, c.state, fsm.Commit{Repo: c.job.Repo, Ref: ref, Workflow: file}, inputs)
	if err != nil {
		return refuse(resolveStatus(err), err.Error())
	}

	result, err := c.Propose(ctx, c.job.Dispatch(commit, inputs))
	switch {
	case errors.Is(err, fsm.ErrInvalid), errors.Is(err, fsm.ErrRepoDisabled):
		return refuse(http.StatusForbidden, strings.TrimPrefix(err.Error(), fsm.ErrInvalid.Error()+": "))
	case errors.Is(err, fsm.ErrQueueFull):
		return refuse(http.StatusTooManyRequests, err.Error())
	case err != nil:
		return err
	}

	c.response.Status = http.StatusNoContent
	c.response.Notice = fmt.Sprintf("started %s on %s as build %d", file, commit.Ref, result.Build)
	if result.Known {
		c.response.Notice = "an equal request of this job has already " + c.response.Notice
	}
	return nil
}

// resolveStatus returns the status for an error of Service.Resolve. Clients retry the failure of a remote.
func resolveStatus(err error) int {
	var problem interface{ GetStatus() int }
	if errors.As(err, &problem) {
		return problem.GetStatus()
	}
	return http.StatusUnprocessableEntity
}

// readDispatch parses the body of a dispatch. Numbers and booleans become text.
func (c *call) readDispatch() (ref string, inputs map[string]string, err error) {
	if c.request.HasSecret {
		return "", nil, errors.New("an input contains a secret, and the build would show it; read the secret in that workflow")
	}

	var body struct {
		Ref    string
		Inputs map[string]json.RawMessage
	}
	if json.Unmarshal(c.request.Body, &body) != nil || body.Ref == "" {
		return "", nil, errors.New(`the request needs a body of at most 40 KiB, such as {"ref": "main", "inputs": {"name": "value"}}`)
	}
	if len(body.Inputs) == 0 {
		return body.Ref, nil, nil
	}

	inputs = make(map[string]string)
	for name, value := range body.Inputs {
		if value[0] == '{' || value[0] == '[' {
			return "", nil, fmt.Errorf("the input %.100q is a list or an object; send it as a string", name)
		}

		var text string
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		inputs[name] = text
	}
	return body.Ref, inputs, nil
}
