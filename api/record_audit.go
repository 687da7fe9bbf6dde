package api

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// AuditFunc records an action of the caller in ctx in the audit log. It returns no error, because the action must also
// work without a leader.
type AuditFunc func(ctx context.Context, action fsm.AuditAction, target string)

// CallerName returns the name of the token that authenticated the request of ctx.
func CallerName(ctx context.Context) string { return callerOf(ctx).Name }
