package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/codepr/narwhal/api"
)

// HealthChecks runs the health checks on all nodes. A failed check is not an error.
func (c *Client) HealthChecks(ctx context.Context) (api.HealthChecks, error) {
	return get[api.HealthChecks](ctx, c, "/doctor", nil)
}

// checklistTimeout is longer than the node's own limit.
const checklistTimeout = 90 * time.Second

// Checklist returns what a repository needs before its builds can pass. It can take a minute.
func (c *Client) Checklist(ctx context.Context, repo string) (list api.Checklist, err error) {
	ctx, cancel := context.WithTimeout(ctx, checklistTimeout)
	defer cancel()

	r := &request{method: http.MethodGet, path: prefix + "/checklist", query: url.Values{"repo": {repo}}, slow: true}
	err = c.call(ctx, r, &list)
	return list, err
}
