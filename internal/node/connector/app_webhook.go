package connector

import (
	"context"
	"path"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
)

// SetAppWebhook implements repos.Linker. Only the App's settings page can activate the webhook. One with another path
// belongs to another service, and keeps its secret.
func (c *Connector) SetAppWebhook(ctx context.Context, creds *fsm.ForgeCredentials, url, secret string) (warnings []string) {
	err := c.call(creds, "set the secret of the App's webhook", "", func(client forge.Client) error {
		app, ok := client.(forge.App)
		if !ok {
			return nil
		}
		current, needed, err := app.WebhookURL(ctx)
		if err != nil {
			return err
		}
		if needed && current != url {
			warnings = append(warnings, "for the re-run buttons of check runs, activate the webhook on the App's settings page "+
				"with the URL "+url+", and connect again")
		}
		if !strings.HasSuffix(current, "/hooks/"+path.Base(url)) {
			return nil
		}
		return app.SetWebhookSecret(ctx, secret)
	})
	if err != nil {
		warnings = append(warnings, err.Error())
	}
	return warnings
}
