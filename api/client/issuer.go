package client

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// Issuer returns the issuer of the jobs' ID tokens, with its public documents.
func (c *Client) Issuer(ctx context.Context) (api.Issuer, error) {
	return get[api.Issuer](ctx, c, "/oidc", nil)
}

// RotateIssuerKeys rotates the keys of ID tokens. It retries a request that names the signing key.
func (c *Client) RotateIssuerKeys(ctx context.Context, rotation api.IssuerRotation) (api.Issuer, error) {
	return postJSON[api.Issuer](ctx, c, "/oidc/rotate", rotation.Signing, rotation)
}
