package client

import (
	"context"
	"maps"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// Tokens lists the API tokens, without their values.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	return listAll(ctx, c, "/tokens", nil, func(page tokenPage) ([]api.Token, string) { return page.Tokens, page.Next })
}

type tokenPage struct {
	Tokens []api.Token `json:"tokens"`
	Next   string      `json:"next"`
}

// CreateToken creates an API token. key is an idempotency key from NewKey.
func (c *Client) CreateToken(ctx context.Context, t api.NewToken, key string) (api.CreatedToken, error) {
	return createToken[api.CreatedToken](ctx, c, "/tokens", t, key)
}

func createToken[Created, New any](ctx context.Context, c *Client, path string, t New, key string) (Created, error) {
	var out Created
	body, size, err := jsonBody(t)
	if err != nil {
		return out, err
	}
	err = c.call(ctx, &request{
		method: http.MethodPost, path: prefix + path, key: key, contentType: "application/json", body: body, size: size,
	}, &out)
	return out, err
}

// RevokeToken revokes a token by name or ID.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	return c.remove(ctx, "/tokens/"+url.PathEscape(name), nil)
}

// maxPageSize is the largest page that the API returns.
const maxPageSize = "200"

// listAll reads all pages of a list.
func listAll[P, T any](
	ctx context.Context, c *Client, path string, query url.Values, read func(P) (items []T, next string),
) ([]T, error) {
	q := url.Values{"limit": {maxPageSize}}
	maps.Copy(q, query)
	out := []T{} // encodes as [] rather than null
	for {
		page, err := get[P](ctx, c, path, q)
		if err != nil {
			return nil, err
		}
		items, next := read(page)
		if out = append(out, items...); next == "" {
			return out, nil
		}
		q.Set("cursor", next)
	}
}
