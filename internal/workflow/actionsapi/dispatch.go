package actionsapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// dispatchRequest is the body of a dispatch.
type dispatchRequest struct {
	ref            string
	inputs         map[string]string
	returnsDetails bool
}

func (c *call) dispatch(ctx context.Context, file string) error {
	refuse := func(status int, reason string) error { return errorf(status, "cannot start %s: %s", file, reason) }
	if c.grant.NoDispatch != "" {
		return refuse(http.StatusForbidden, c.grant.NoDispatch)
	}

	request, err := c.readDispatch()
	if err != nil {
		return refuse(http.StatusUnprocessableEntity, err.Error())
	}
	commit, err := c.Resolve(ctx, c.state, fsm.Commit{Repo: c.job.Repo, Ref: request.ref, Workflow: file}, request.inputs)
	if err != nil {
		return refuse(resolveStatus(err), err.Error())
	}

	result, err := c.Propose(ctx, c.job.Dispatch(commit, request.inputs))
	switch {
	case errors.Is(err, fsm.ErrInvalid), errors.Is(err, fsm.ErrRepoDisabled):
		return refuse(http.StatusForbidden, strings.TrimPrefix(err.Error(), fsm.ErrInvalid.Error()+": "))
	case errors.Is(err, fsm.ErrQueueFull):
		return refuse(http.StatusTooManyRequests, err.Error())
	case err != nil:
		return err
	}

	c.response.Notice = fmt.Sprintf("started %s on %s as build %d", file, commit.Ref, result.Build)
	if result.Known {
		c.response.Notice = "an equal request of this job has already " + c.response.Notice
	}

	if !request.returnsDetails {
		c.response.Status = http.StatusNoContent
		return nil
	}
	id := new(jobspec.Numbering).Identify(uint64(result.Build), 0, file).ID
	return respond(c, dispatchView{id, c.link("runs/%d", id), c.pageURL(result.Build)})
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
func (c *call) readDispatch() (r dispatchRequest, err error) {
	if c.request.HasSecret {
		return r, errors.New("an input contains a secret, and the build would show it; read the secret in that workflow")
	}

	var body struct {
		Ref     string
		Inputs  map[string]json.RawMessage
		Details bool `json:"return_run_details"`
	}
	if json.Unmarshal(c.request.Body, &body) != nil || body.Ref == "" {
		return r, errors.New(`the request needs a body of at most 40 KiB, such as {"ref": "main", "inputs": {"name": "value"}}`)
	}

	r = dispatchRequest{ref: body.Ref, returnsDetails: body.Details}
	if len(body.Inputs) == 0 {
		return r, nil
	}

	r.inputs = make(map[string]string)
	for name, value := range body.Inputs {
		if value[0] == '{' || value[0] == '[' {
			return r, fmt.Errorf("the input %.100q is a list or an object; send it as a string", name)
		}

		var text string
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		r.inputs[name] = text
	}
	return r, nil
}
