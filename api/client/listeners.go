package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Forges lists the forges that show the status of commits.
func (c *Client) Forges(ctx context.Context) ([]api.Forge, error) {
	return listAll(ctx, c, "/forges", nil, func(page forgePage) ([]api.Forge, string) { return page.Forges, page.Next })
}

type forgePage struct {
	Forges []api.Forge `json:"forges"`
	Next   string      `json:"next"`
}

// SetForge has a forge show the status of the commits below an address.
func (c *Client) SetForge(ctx context.Context, address string, f api.NewForge) error {
	return c.put(ctx, "/forges/"+url.PathEscape(address), "", f)
}

// RemoveForge tells a forge nothing more.
func (c *Client) RemoveForge(ctx context.Context, address string) error {
	return c.remove(ctx, "/forges/"+url.PathEscape(address), nil)
}

// Webhooks lists the URLs that are told of builds.
func (c *Client) Webhooks(ctx context.Context) ([]api.Webhook, error) {
	return listAll(ctx, c, "/webhooks", nil, func(page webhookPage) ([]api.Webhook, string) { return page.Webhooks, page.Next })
}

type webhookPage struct {
	Webhooks []api.Webhook `json:"webhooks"`
	Next     string        `json:"next"`
}

// SetWebhook has a URL be told of builds. What it returns is empty but where a secret was
// made, which is shown this once.
func (c *Client) SetWebhook(ctx context.Context, name string, h api.NewWebhook) (secret string, err error) {
	body, size, err := jsonBody(h)
	if err != nil {
		return "", err
	}
	var out api.WebhookSecret
	err = c.call(ctx, &request{method: http.MethodPut, path: prefix + "/webhooks/" + url.PathEscape(name), contentType: "application/json", body: body, size: size}, &out)
	return out.Secret, err
}

// RemoveWebhook tells a URL nothing more.
func (c *Client) RemoveWebhook(ctx context.Context, name string) error {
	return c.remove(ctx, "/webhooks/"+url.PathEscape(name), nil)
}

// TestWebhook sends a test, once, and returns what was answered to it.
func (c *Client) TestWebhook(ctx context.Context, name string) (fsm.Answer, error) {
	return post[fsm.Answer](ctx, c, "/webhooks/"+url.PathEscape(name)+"/test", "")
}
