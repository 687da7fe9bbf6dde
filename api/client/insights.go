package client

import (
	"context"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Insights returns the statistics of a repository's jobs. If f.Builds is 0, the server chooses the number.
func (c *Client) Insights(ctx context.Context, f api.InsightsFilter) (api.Insights, error) {
	query := url.Values{"repo": {f.Repo}, "all_branches": {strconv.FormatBool(f.AllBranches)}, "job": {f.Job}}
	if f.Builds != 0 {
		query.Set("builds", strconv.Itoa(f.Builds))
	}
	return get[api.Insights](ctx, c, "/insights", query)
}

// CriticalPath returns the chain of jobs that determined the duration of a build.
func (c *Client) CriticalPath(ctx context.Context, id fsm.BuildID) (api.CriticalPath, error) {
	return get[api.CriticalPath](ctx, c, "/builds/"+formatID(id)+"/critical-path", nil)
}
