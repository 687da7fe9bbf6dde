package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

func registerConfirmRestore(reg *registrar, p *proposer) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "confirm-restore", Method: http.MethodPost, Path: prefix + "/snapshot/confirm",
		Tags: []string{"cluster"}, Summary: "Confirm that a restored or recovered cluster has replaced its original",
		Description: "Pools, scheduled backups and deletions in the bucket resume. If no confirmation is pending, " +
			"nothing changes.",
		DefaultStatus: http.StatusNoContent, Middlewares: reg.routed(leaderWrite),
	}, func(ctx context.Context, _ *struct{}) (*indexOutput, error) {
		return p.change(ctx, fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{By: CallerName(ctx)}})
	})
}
