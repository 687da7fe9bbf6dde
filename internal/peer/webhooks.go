package peer

import (
	"context"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
)

var _ agent.LeaderClient = (*Client)(nil)

// SubmitCommit sends the commit or deletion of an incoming webhook to agent.LeaderHandler on the leader.
func (c *Client) SubmitCommit(ctx context.Context, request agent.LeaderRequest) (agent.LeaderResponse, error) {
	var response agent.LeaderResponse
	_, err := c.callLeader(ctx, api.CommitsPath, request, &response)
	return response, err
}
