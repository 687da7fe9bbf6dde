package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

type cancelInput struct {
	ID       fsm.BuildID `path:"id"`
	Workflow string      `query:"workflow" maxLength:"1000" doc:"Path, file name or name of the only workflow to cancel"`
}

var _ huma.Resolver = (*cancelInput)(nil)

// Resolve rejects an empty workflow, which a script with an unset variable would send.
func (in *cancelInput) Resolve(ctx huma.Context) []error {
	if u := ctx.URL(); in.Workflow == "" && u.Query().Has("workflow") {
		return []error{&huma.ErrorDetail{
			Location: "query.workflow", Message: "it is empty; name a workflow, or omit it to cancel the whole build",
		}}
	}
	return nil
}

func (h *buildHandler) cancelBuild(ctx context.Context, in *cancelInput) (*buildOutput, error) {
	b, ok := withArchived(ctx, h.state.State(), in.ID).Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}

	cancel := &fsm.CancelBuild{Build: in.ID, By: callerOf(ctx).Name}
	if in.Workflow != "" {
		run, p := findRun(b, in.Workflow)
		if p != nil {
			return nil, p
		}
		cancel.Run = run.File
	}
	cancel.Force = wasCanceled(b, cancel)

	result, err := h.proposer.Propose(ctx, fsm.Command{CancelBuild: cancel})
	if err != nil && !errors.Is(err, fsm.ErrUnknownBuild) && !errors.Is(err, fsm.ErrEnded) {
		return nil, h.asProblem(err)
	}

	state := withArchived(ctx, h.state.State(), in.ID)
	if b, ok = state.Build(in.ID); !ok {
		return nil, buildNotFound(in.ID)
	}
	switch {
	case err == nil, wasCanceled(b, cancel): // a client that missed the response repeats the request
		return &buildOutput{Index: result.Index, Body: buildWithJobs(state, b)}, nil
	case cancel.Run != "":
		return nil, problem(http.StatusConflict, CodeConflict, "%s has already finished in build %d", cancel.Run, in.ID)
	}
	return nil, problem(http.StatusConflict, CodeConflict, "build %d has already finished", in.ID)
}

// wasCanceled reports whether a user has canceled b, or the run that c names.
func wasCanceled(b *fsm.Build, c *fsm.CancelBuild) bool {
	if c.Run == "" {
		return b.CanceledBy != ""
	}

	run, _ := b.Run(c.Run)
	return run.CanceledBy != "" || b.CanceledBy != "" && run.Status == fsm.Canceled
}
