package localrun

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/actionsapi"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// actionsAPI serves the requests of a job for its own run.
func (c *inProcessCluster) actionsAPI(
	ctx context.Context, ref fsm.AttemptRef, request channel.APIRequest,
) (channel.APIResponse, *fsm.Blob, error) {
	s := c.replica.State()
	j, ok := s.Job(ref.Job)
	if !ok {
		return channel.APIResponse{}, nil, fsm.ErrUnknownJob
	}

	response, err := new(actionsapi.Service).Serve(ctx, s, j, request)
	return response.APIResponse, response.Archive, err
}
