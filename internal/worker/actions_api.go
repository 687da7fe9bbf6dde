package worker

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/workflow/actionsapi"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// ActionsCall passes a running attempt's request for runs, artifacts or a dispatch to the leader.
var ActionsCall = peer.Call[ActionsRequest, actionsapi.Response]{Path: "/node/v1/actions-api", Timeout: 30 * time.Second}

// ActionsRequest is the request of ActionsCall.
type ActionsRequest struct {
	Ref     fsm.AttemptRef     `json:"ref"`
	Request channel.APIRequest `json:"request"`
}

// ActionsAPI is the type of runner.Config.ActionsAPI.
type ActionsAPI = func(context.Context, fsm.AttemptRef, channel.APIRequest) (channel.APIResponse, *fsm.Blob, error)

// LeaderActionsAPI returns a value for Deps.ActionsAPI. It waits while the cluster has no leader.
func LeaderActionsAPI(peers *peer.Client) ActionsAPI {
	return func(ctx context.Context, ref fsm.AttemptRef, request channel.APIRequest) (channel.APIResponse, *fsm.Blob, error) {
		response, err := awaitLeader(ctx, peers, ActionsCall, ActionsRequest{ref, request})
		return response.APIResponse, response.Archive, err
	}
}
