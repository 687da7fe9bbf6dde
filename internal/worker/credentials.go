package worker

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/peer"
)

// CredentialCall asks the leader for a short-lived credential of a running attempt.
var CredentialCall = peer.Call[CredentialRequest, credential.Response]{
	Path: "/node/v1/credentials", Timeout: 30 * time.Second,
}

// CredentialRequest is the request of CredentialCall.
type CredentialRequest struct {
	Ref     fsm.AttemptRef     `json:"ref"`
	Request credential.Request `json:"request"`
}

// LeaderCredentials returns a value for Deps.Credentials. It waits while the cluster has no leader.
func LeaderCredentials(peers *peer.Client) func(context.Context, fsm.AttemptRef, credential.Request) (credential.Response, error) {
	return func(ctx context.Context, ref fsm.AttemptRef, request credential.Request) (credential.Response, error) {
		return awaitLeader(ctx, peers, CredentialCall, CredentialRequest{ref, request})
	}
}

// awaitLeader repeats a call until a leader responds.
func awaitLeader[Request, Response any](
	ctx context.Context, peers *peer.Client, call peer.Call[Request, Response], request Request,
) (Response, error) {
	for {
		response, err := call.OnLeader(ctx, peers, request)
		status, responded := errors.AsType[*peer.StatusError](err)
		switch {
		case responded && !errors.Is(err, peer.ErrUnavailable):
			return response, status
		case err == nil, ctx.Err() != nil:
			return response, err
		case !errors.Is(err, peer.ErrUnavailable) && !errors.Is(err, peer.ErrNoResponse) && !errors.Is(err, context.DeadlineExceeded):
			return response, err
		}
	}
}
