package peer

import (
	"context"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// RecordAudit asks the leader to add an event to the audit log.
func (c *Client) RecordAudit(ctx context.Context, event fsm.RecordAudit) error {
	_, err := c.callLeader(ctx, api.AuditPath, event, nil)
	return err
}
