package peer

import (
	"context"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/api"
)

// WebhookQueue returns the queue that sends the commits of incoming webhooks to the leader.
func (c *Client) WebhookQueue() agent.LeaderQueue {
	return agent.LeaderQueue{Call: func(ctx context.Context, request, response any) error {
		_, err := c.callLeader(ctx, api.CommitsPath, request, response)
		return err
	}}
}
