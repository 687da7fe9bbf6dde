package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

type forgetLostInput struct {
	Accepted int `query:"accept_lost_builds" minimum:"0" doc:"The number of builds that may be deleted"`
}

func (s *Server) registerForgetLost() {
	huma.Register(s.reg.api, huma.Operation{
		OperationID: "forget-lost-builds", Method: http.MethodPost, Path: prefix + "/history/forget-lost",
		Tags: []string{"cluster"}, Summary: "Delete the archived builds whose history segments no node has",
		Description:   "All nodes must be online. If no build is lost, nothing changes.",
		DefaultStatus: http.StatusNoContent, Middlewares: s.reg.routed(leaderWrite),
	}, func(ctx context.Context, in *forgetLostInput) (*indexOutput, error) {
		if err := s.verifyLost(ctx, stateOf(ctx).Manifest()); err != nil {
			return nil, err
		}

		forget := &fsm.ForgetLostBuilds{Accepted: in.Accepted, By: CallerName(ctx)}
		return s.proposals.change(ctx, fsm.Command{ForgetLostBuilds: forget})
	})
}

// verifyLost returns an error if a node may still have a segment that is marked as lost.
func (s *Server) verifyLost(ctx context.Context, manifest *fsm.Manifest) error {
	for _, m := range s.deps.Cluster.Members() {
		if !m.Alive && manifest.LostBuilds() > 0 {
			return problem(http.StatusConflict, CodeConflict,
				"node %s is offline and may have the lost builds; start it, or remove it with `narwhal nodes rm`",
				cmp.Or(m.Name, string(m.ID)))
		}
	}

	if err := s.deps.History.VerifyLost(ctx, manifest); err != nil {
		return problem(http.StatusConflict, CodeConflict, "%v", err)
	}
	return nil
}
