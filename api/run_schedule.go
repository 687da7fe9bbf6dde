package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

func (h *buildHandler) registerRunSchedule(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "run-schedule", Method: http.MethodPost, Path: prefix + "/schedules/{id}/run",
		Tags: []string{"builds"}, DefaultStatus: http.StatusCreated, Summary: "Run a schedule now",
		Description: "Starts the build that the schedule would start. Its regular runs are not affected. " +
			"If the plan job finds that the branch has moved, the build's sha changes to the new head.",
		Middlewares: reg.routed(leaderWrite),
	}, h.runSchedule)
}

func (h *buildHandler) runSchedule(ctx context.Context, in *struct {
	Idempotency
	ID string `path:"id" maxLength:"64" doc:"ID from the list of schedules"`
},
) (*buildOutput, error) {
	notFound := problem(http.StatusNotFound, CodeNotFound,
		"schedule %q not found: a later commit may have changed it; see `narwhal schedules`", in.ID)
	for s := range stateOf(ctx).Schedules() {
		switch {
		case s.ID() != in.ID:
		case !callerOf(ctx).CanSee(s.Repo):
			return nil, hiddenOrRefused(ctx, s.Repo, notFound)
		default:
			return h.proposeBuild(ctx, fsm.AddBuild{
				Key: buildKey(ctx, h.state, in.Idempotency), Commit: s.BuildCommit(), Inputs: s.Spec.Inputs,
			})
		}
	}
	return nil, notFound
}
