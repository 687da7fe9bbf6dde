package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// Secrets lists the secrets available to a repository, or all secrets if repo is empty. It does not return their
// values.
func (c *Client) Secrets(ctx context.Context, repo string) ([]api.Secret, error) {
	return listAll(ctx, c, "/secrets", repoQuery(repo), func(page secretPage) ([]api.Secret, string) {
		return page.Secrets, page.Next
	})
}

type secretPage struct {
	Secrets []api.Secret `json:"secrets"`
	Next    string       `json:"next"`
}

// SetSecret stores a secret for a repository, or for all repositories if repo is empty.
func (c *Client) SetSecret(ctx context.Context, repo, name, value string) error {
	return c.put(ctx, "/secrets/"+url.PathEscape(name), repo, map[string]string{"value": value})
}

// RemoveSecret deletes a secret.
func (c *Client) RemoveSecret(ctx context.Context, repo, name string) error {
	return c.remove(ctx, "/secrets/"+url.PathEscape(name), repoQuery(repo))
}

// SetRegistry stores the credentials for an image registry.
func (c *Client) SetRegistry(ctx context.Context, repo, host string, credentials api.Credentials) error {
	return c.put(ctx, "/registries/"+url.PathEscape(host), repo, credentials)
}

// StoreRegistry is like SetRegistry. It can also restrict which builds push with the credentials.
func (c *Client) StoreRegistry(ctx context.Context, repo, host string, change api.RegistryChange) error {
	return c.put(ctx, "/registries/"+url.PathEscape(host), repo, change)
}

// RemoveRegistry deletes the credentials for an image registry.
func (c *Client) RemoveRegistry(ctx context.Context, repo, host string) error {
	return c.remove(ctx, "/registries/"+url.PathEscape(host), repoQuery(repo))
}

func repoQuery(repo string) url.Values {
	if repo == "" {
		return nil
	}
	return url.Values{"repo": {repo}}
}

// put sends v as JSON. The request has an idempotency key, so it can be retried.
func (c *Client) put(ctx context.Context, path, repo string, v any) error {
	body, size, err := jsonBody(v)
	if err != nil {
		return err
	}
	return c.call(ctx, &request{
		method: http.MethodPut, path: prefix + path, query: repoQuery(repo), key: NewKey(),
		contentType: "application/json", body: body, size: size,
	}, nil)
}

func (c *Client) remove(ctx context.Context, path string, query url.Values) error {
	return c.call(ctx, &request{method: http.MethodDelete, path: prefix + path, query: query}, nil)
}
