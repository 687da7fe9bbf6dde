package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// registerSingleJob registers the routes that cancel or retry one job of a build.
func (h *buildHandler) registerSingleJob(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "cancel-job", Method: http.MethodPost, Path: prefix + "/jobs/{id}/cancel", Tags: []string{"jobs"},
		Summary: "Cancel one job",
		Description: "Jobs that require it to pass are canceled too, and the other jobs continue. " +
			"Repeating the request has no further effect.",
		Middlewares: reg.routed(leaderWrite),
	}, h.cancelJob)
	huma.Register(reg.api, huma.Operation{
		OperationID: "retry-job", Method: http.MethodPost, Path: prefix + "/jobs/{id}/retry", Tags: []string{"jobs"},
		DefaultStatus: http.StatusCreated, Summary: "Retry one job",
		Description: "Creates a build that reruns the job and its dependents, and reuses the results of the " +
			"other jobs, including failures. If the job's build has not finished, they run again in that build, which " +
			"is returned. With from_step, the job continues from one of its checkpoints.",
		Middlewares: reg.routed(leaderWrite),
	}, h.retryJob)
}

func (h *buildHandler) cancelJob(ctx context.Context, in *struct {
	ID string `path:"id" pattern:"^[0-9]+\\.[0-9]+$" example:"42.1"`
},
) (*jobOutput, error) {
	j, err := findJob(stateOf(ctx), in.ID)
	if err != nil {
		return nil, err
	}
	result, err := h.proposer.Propose(ctx, fsm.Command{CancelJob: &fsm.CancelJob{Job: j.ID, By: callerOf(ctx).Name}})
	ended := errors.Is(err, fsm.ErrJobEnded) || errors.Is(err, fsm.ErrUnknownJob)
	if err != nil && !ended {
		return nil, h.asProblem(err)
	}
	state := h.state.State()
	if j, err = findJob(state, in.ID); err != nil {
		return nil, err
	}
	if ended && j.CanceledBy == "" { // otherwise the client has repeated its request
		return nil, problem(http.StatusConflict, CodeConflict, "job %s has already finished: its status is %s", j.ID, j.Status)
	}
	return &jobOutput{Index: result.Index, Body: jobView(state, j)}, nil
}

func (h *buildHandler) retryJob(ctx context.Context, in *struct {
	Idempotency
	ID   string `path:"id" pattern:"^[0-9]+\\.[0-9]+$" example:"42.1"`
	Body *JobRetry
},
) (*buildOutput, error) {
	j, err := findJob(stateOf(ctx), in.ID)
	if err != nil {
		return nil, err
	}
	b, _ := stateOf(ctx).Build(j.ID.Build)
	if !b.Status.Terminal() && j.ID.Seq == 0 {
		return nil, problem(http.StatusConflict, CodeConflict,
			"cannot retry plan job %s because build %d has not finished: retry the whole build instead", j.ID, b.ID)
	}
	if p := checkHasReusedJobs(b); p != nil {
		return nil, p
	}

	key := buildKey(ctx, h.state, in.Idempotency)
	b, j, p := jobToRetry(ctx, b, j, key)
	if p != nil {
		return nil, p
	}

	retry := retryOf(b, key)
	retry.RetryJob = j.ID.Seq // 0 for the plan job, on which all other jobs depend
	retry.Rollback = in.Body != nil && in.Body.Rollback
	retry.Debug = in.Body != nil && in.Body.Debug
	if retry.Debug && !isWorkflowJob(j) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"debug: it applies to workflows, and job %s belongs to none; omit it", j.ID)
	}
	if in.Body != nil && in.Body.FromStep != "" {
		if retry.FromStep, err = findRetryStep(j, in.Body.FromStep, stateOf(ctx).Now()); err != nil {
			return nil, err
		}
	}
	return h.addBuild(ctx, retry)
}
