package client

import (
	"context"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// Repos lists the repositories by name, with their recent build results.
func (c *Client) Repos(ctx context.Context) ([]api.Repo, error) {
	return listAll(ctx, c, "/repos", nil, func(page repoPage) ([]api.Repo, string) { return page.Repos, page.Next })
}

type repoPage struct {
	Repos []api.Repo `json:"repos"`
	Next  string     `json:"next"`
}

// Repo returns one repository, including its slowest and flaky tests.
func (c *Client) Repo(ctx context.Context, name string) (api.Repo, error) {
	return get[api.Repo](ctx, c, "/repos/"+url.PathEscape(name), nil)
}
