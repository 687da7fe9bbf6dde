package agent

import "context"

// Deprecated: Use [SupersededFunc].
//
//go:fix inline
type Overtaken = SupersededFunc

// Deprecated: Use [LeaderHandler].
//
//go:fix inline
type Desk = LeaderHandler

// untypedClient adapts the deprecated LeaderQueue.Call to LeaderClient.
type untypedClient func(ctx context.Context, request, response any) error

func (call untypedClient) SubmitCommit(ctx context.Context, request LeaderRequest) (LeaderResponse, error) {
	var response LeaderResponse
	err := call(ctx, request, &response)
	return response, err
}
