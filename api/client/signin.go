package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// SignInOptions lists the providers through which people can sign in. It needs no token.
func (c *Client) SignInOptions(ctx context.Context) (api.SignInOptions, error) {
	return get[api.SignInOptions](ctx, c, "/sign-in", nil)
}

// SignInProviders lists the sign-in providers and their rules.
func (c *Client) SignInProviders(ctx context.Context) ([]api.SignInProvider, error) {
	return listAll(ctx, c, "/sign-in/providers", nil,
		func(page api.SignInProviderList) ([]api.SignInProvider, string) { return page.Providers, page.Next })
}

func providerPath(name string) string { return "/sign-in/providers/" + url.PathEscape(name) }

// SetSignInProvider adds or changes a sign-in provider.
func (c *Client) SetSignInProvider(ctx context.Context, name string, p api.NewSignInProvider) (api.SignInProvider, error) {
	var out api.SignInProvider
	body, size, err := jsonBody(p)
	if err != nil {
		return out, err
	}
	err = c.call(ctx, &request{
		method: http.MethodPut, path: prefix + providerPath(name), key: NewKey(), contentType: "application/json",
		body: body, size: size,
	}, &out)
	return out, err
}

// RemoveSignInProvider removes a sign-in provider and ends its sessions.
func (c *Client) RemoveSignInProvider(ctx context.Context, name string) error {
	return c.remove(ctx, providerPath(name), nil)
}

// AddSignInRule lets people sign in through a provider.
func (c *Client) AddSignInRule(ctx context.Context, provider string, r api.NewSignInRule) (api.SignInProvider, error) {
	return postJSON[api.SignInProvider](ctx, c, providerPath(provider)+"/rules", NewKey(), r)
}

// RemoveSignInRules removes one rule by its ID, or all rules for people such as "group:ops".
func (c *Client) RemoveSignInRules(ctx context.Context, provider, rule string) error {
	return c.remove(ctx, providerPath(provider)+"/rules", url.Values{"rule": {rule}})
}

// Sessions lists the caller's sessions, or all sessions if the caller is an admin of the cluster.
func (c *Client) Sessions(ctx context.Context) ([]api.Session, error) {
	return listAll(ctx, c, "/sessions", nil,
		func(page api.SessionList) ([]api.Session, string) { return page.Sessions, page.Next })
}

// RevokeSession ends one session, given its ID or api.CurrentSession, or all sessions of the person with a name.
func (c *Client) RevokeSession(ctx context.Context, id string) error {
	return c.remove(ctx, "/sessions/"+url.PathEscape(id), nil)
}
