package client

import (
	"context"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// RepoTests returns the failing, flaky and slowest tests of a branch. branch may also be a full ref, "*" for all
// branches, or "" for the default branch.
func (c *Client) RepoTests(ctx context.Context, repo, branch string) (api.RepoTests, error) {
	return get[api.RepoTests](ctx, c, "/tests", url.Values{"repo": {repo}, "branch": {branch}})
}

// TestQuery selects a page of a test's history.
type TestQuery struct {
	Repo, Name string
	Suite      string // may be empty if only one suite has a failed, flaky or slow test with this name
	Branch     string // as in RepoTests
	Cursor     string // the Next of the previous page, or empty
}

// TestHistory returns a test's results across builds, and the commit at which it began to fail.
func (c *Client) TestHistory(ctx context.Context, q TestQuery) (api.TestHistory, error) {
	return get[api.TestHistory](ctx, c, "/tests/history", url.Values{
		"repo": {q.Repo}, "name": {q.Name}, "suite": {q.Suite}, "branch": {q.Branch}, "cursor": {q.Cursor},
	})
}
