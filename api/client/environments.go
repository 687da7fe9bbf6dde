package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
)

// Environments lists the environments of a repository, or of all repositories if repo is empty.
func (c *Client) Environments(ctx context.Context, repo string) ([]api.Environment, error) {
	return listAll(ctx, c, "/environments", repoQuery(repo), func(page environmentPage) ([]api.Environment, string) {
		return page.Environments, page.Next
	})
}

type environmentPage struct {
	Environments []api.Environment `json:"environments"`
	Next         string            `json:"next"`
}

// SetEnvironment creates an environment or changes its rules.
func (c *Client) SetEnvironment(ctx context.Context, repo, name string, change api.EnvironmentChange) (api.Environment, error) {
	var env api.Environment
	body, size, err := jsonBody(change)
	if err != nil {
		return env, err
	}
	err = c.call(ctx, &request{
		method: http.MethodPut, path: prefix + "/environments/" + url.PathEscape(name), query: repoQuery(repo),
		key: NewKey(), contentType: "application/json", body: body, size: size,
	}, &env)
	return env, err
}

// RemoveEnvironment deletes an environment with its secrets and deployments.
func (c *Client) RemoveEnvironment(ctx context.Context, repo, name string) error {
	return c.remove(ctx, "/environments/"+url.PathEscape(name), repoQuery(repo))
}

// Deployments lists the newest deployments, at most limit. repo and environment are optional filters.
func (c *Client) Deployments(ctx context.Context, repo, environment string, limit int) ([]api.Deployment, error) {
	query := url.Values{"repo": {repo}, "environment": {environment}, "limit": {strconv.Itoa(limit)}}
	page, err := get[struct {
		Deployments []api.Deployment `json:"deployments"`
	}](ctx, c, "/deployments", query)
	return page.Deployments, err
}

// SecretKey identifies a secret. Repo is empty for a secret of all repositories. Environment is optional, and requires
// Repo.
type SecretKey struct{ Repo, Environment, Name string }

func (k SecretKey) path() string {
	path := "/secrets/" + url.PathEscape(k.Name)
	if k.Environment != "" {
		return "/environments/" + url.PathEscape(k.Environment) + path
	}
	return path
}

// StoreSecret is like SetSecret. It can also restrict the secret, or set it for an environment.
func (c *Client) StoreSecret(ctx context.Context, key SecretKey, change api.SecretChange) error {
	return c.put(ctx, key.path(), key.Repo, change)
}

// RestrictSecret changes the restriction of a secret, and keeps its value.
func (c *Client) RestrictSecret(ctx context.Context, key SecretKey, change api.RestrictionChange) error {
	body, size, err := jsonBody(change)
	if err != nil {
		return err
	}
	return c.call(ctx, &request{
		method: http.MethodPatch, path: prefix + key.path(), query: repoQuery(key.Repo), key: NewKey(),
		contentType: "application/json", body: body, size: size,
	}, nil)
}

// DeleteSecret is like RemoveSecret. It can also delete the secret of an environment.
func (c *Client) DeleteSecret(ctx context.Context, key SecretKey) error {
	return c.remove(ctx, key.path(), repoQuery(key.Repo))
}
