package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// ForgeChange changes the options of a forge. Absent fields keep their values.
type ForgeChange struct {
	JobStatuses *bool `json:"job_statuses,omitempty" doc:"Send a commit status for each job, in addition to the build's"`
}

func (h *notificationHandler) registerForgeChange(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "change-forge", Method: http.MethodPatch, Path: prefix + "/forges/{address}",
		Tags: []string{"forges"}, DefaultStatus: http.StatusNoContent,
		Summary:     "Change the options of a forge and keep its credentials",
		Middlewares: reg.routed(leaderWrite), MaxBodyBytes: maxBody, BodyReadTimeout: bodyTimeout,
	}, h.changeForge)
}

func (h *notificationHandler) changeForge(ctx context.Context, in *struct {
	Address string `path:"address" maxLength:"255" example:"git.example.com"`
	Body    ForgeChange
},
) (*indexOutput, error) {
	target, ok := stateOf(ctx).NotificationTarget(fsm.ForgeTargetName(strings.TrimSuffix(in.Address, "/**")))
	if !ok {
		return nil, problem(http.StatusNotFound, CodeNotFound, "forge %s not found: see `narwhal forge list`", in.Address)
	}
	if in.Body.JobStatuses == nil {
		return &indexOutput{Index: stateOf(ctx).Index()}, nil
	}
	return h.proposer.change(ctx, fsm.Command{SetJobStatuses: &fsm.SetJobStatuses{
		Name: target.Name, On: *in.Body.JobStatuses, By: callerOf(ctx).Name,
	}})
}
