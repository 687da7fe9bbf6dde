package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// ConnectForge detects a forge, checks the credentials and stores them.
func (c *Client) ConnectForge(ctx context.Context, request api.NewConnection) (api.ConnectionResult, error) {
	return postJSON[api.ConnectionResult](ctx, c, "/forges", "", request)
}

// ForgeRepos lists the repositories of a connected forge whose path contains search.
func (c *Client) ForgeRepos(ctx context.Context, address, search string) ([]api.ForgeRepo, error) {
	return listAll(ctx, c, "/forges/"+url.PathEscape(address)+"/repos", url.Values{"search": {search}},
		func(page forgeRepoPage) ([]api.ForgeRepo, string) { return page.Repos, page.Next })
}

type forgeRepoPage struct {
	Repos []api.ForgeRepo `json:"repos"`
	Next  string          `json:"next"`
}

// RemoveRepoWithWarning is like RemoveRepo. If the repository's webhook remains at its forge, it also returns why.
func (c *Client) RemoveRepoWithWarning(ctx context.Context, name string) (warning string, err error) {
	var header http.Header
	err = c.call(ctx, &request{method: http.MethodDelete, path: prefix + "/repos/" + url.PathEscape(name)}, &header)
	return header.Get(api.HeaderWarning), err
}
