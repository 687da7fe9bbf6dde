package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Forges lists the forges that receive commit statuses.
func (c *Client) Forges(ctx context.Context) ([]api.Forge, error) {
	return listAll(ctx, c, "/forges", nil, func(page forgePage) ([]api.Forge, string) { return page.Forges, page.Next })
}

type forgePage struct {
	Forges []api.Forge `json:"forges"`
	Next   string      `json:"next"`
}

// SetForge configures the forge that receives commit statuses for the repositories under address.
func (c *Client) SetForge(ctx context.Context, address string, f api.NewForge) error {
	return c.put(ctx, "/forges/"+url.PathEscape(address), "", f)
}

// ChangeForge changes the options of a forge, and keeps its credentials.
func (c *Client) ChangeForge(ctx context.Context, address string, change api.ForgeChange) error {
	body, size, err := jsonBody(change)
	if err != nil {
		return err
	}
	return c.call(ctx, &request{
		method: http.MethodPatch, path: prefix + "/forges/" + url.PathEscape(address), key: NewKey(),
		contentType: "application/json", body: body, size: size,
	}, nil)
}

// RemoveForge stops sending commit statuses to a forge.
func (c *Client) RemoveForge(ctx context.Context, address string) error {
	return c.remove(ctx, "/forges/"+url.PathEscape(address), nil)
}

// Webhooks lists the outgoing webhooks.
func (c *Client) Webhooks(ctx context.Context) ([]api.Webhook, error) {
	return listAll(ctx, c, "/webhooks", nil, func(page webhookPage) ([]api.Webhook, string) {
		return page.Webhooks, page.Next
	})
}

type webhookPage struct {
	Webhooks []api.Webhook `json:"webhooks"`
	Next     string        `json:"next"`
}

// SetWebhook creates or replaces an outgoing webhook. If the cluster generated a signing secret, SetWebhook returns
// it, and it cannot be read again. Otherwise the secret is empty.
func (c *Client) SetWebhook(ctx context.Context, name string, h api.NewWebhook) (secret string, err error) {
	body, size, err := jsonBody(h)
	if err != nil {
		return "", err
	}
	var out api.WebhookSecret
	err = c.call(ctx, &request{
		method: http.MethodPut, path: prefix + "/webhooks/" + url.PathEscape(name), contentType: "application/json",
		body: body, size: size,
	}, &out)
	return out.Secret, err
}

// RemoveWebhook deletes an outgoing webhook.
func (c *Client) RemoveWebhook(ctx context.Context, name string) error {
	return c.remove(ctx, "/webhooks/"+url.PathEscape(name), nil)
}

// TestWebhook sends one test event to an outgoing webhook and returns the result.
func (c *Client) TestWebhook(ctx context.Context, name string) (fsm.DeliveryResult, error) {
	return post[fsm.DeliveryResult](ctx, c, "/webhooks/"+url.PathEscape(name)+"/test", "")
}
