package forge

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
)

// SetWebhook gives a repository exactly one webhook with this URL. It replaces an existing one, because no forge
// shows a webhook's secret and Gitea cannot change it. The old one is deleted last if the forge allows that, so that
// a failure leaves it working.
func SetWebhook(ctx context.Context, c Client, repo, url, secret string) error {
	old, err := webhooksWithURL(ctx, c, repo, url)
	if err != nil {
		return err
	}
	_, err = c.CreateWebhook(ctx, repo, url, secret)
	e, ok := errors.AsType[*Error](err)
	duplicate := ok && len(old) > 0 && strings.Contains(e.Message, "already exists") // GitHub
	if err != nil && !duplicate {
		return err
	}
	if err = deleteWebhooks(ctx, c, repo, old); err == nil && duplicate {
		_, err = c.CreateWebhook(ctx, repo, url, secret)
	}
	return err
}

// RemoveWebhook deletes a repository's webhooks with this URL.
func RemoveWebhook(ctx context.Context, c Client, repo, url string) error {
	hooks, err := webhooksWithURL(ctx, c, repo, url)
	if err != nil {
		return err
	}
	return deleteWebhooks(ctx, c, repo, hooks)
}

func webhooksWithURL(ctx context.Context, c Client, repo, url string) ([]Webhook, error) {
	hooks, err := c.Webhooks(ctx, repo)
	return slices.DeleteFunc(hooks, func(h Webhook) bool { return h.URL != url }), err
}

func deleteWebhooks(ctx context.Context, c Client, repo string, hooks []Webhook) error {
	for _, h := range hooks {
		if err := c.DeleteWebhook(ctx, repo, h.ID); err != nil && StatusCode(err) != http.StatusNotFound {
			return err
		}
	}
	return nil
}
