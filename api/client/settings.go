package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// Settings lists the effective settings and variables of a repository or group, or of the cluster if repo is empty.
func (c *Client) Settings(ctx context.Context, repo string) (api.SettingList, error) {
	return get[api.SettingList](ctx, c, "/settings", repoQuery(repo))
}

// Setting returns one effective setting or variable. It does not return the value of a secret setting.
func (c *Client) Setting(ctx context.Context, repo, name string) (api.Setting, error) {
	return get[api.Setting](ctx, c, "/settings/"+url.PathEscape(name), repoQuery(repo))
}

// SetSetting stores a setting or variable for a repository or group, or for the cluster if repo is empty.
func (c *Client) SetSetting(ctx context.Context, repo, name, value string) error {
	return c.put(ctx, "/settings/"+url.PathEscape(name), repo, map[string]string{"value": value})
}

// ChangeSettings sets and unsets several settings of one scope atomically.
func (c *Client) ChangeSettings(ctx context.Context, repo string, changes api.SettingChanges) error {
	body, size, err := jsonBody(changes)
	if err != nil {
		return err
	}
	return c.call(ctx, &request{
		method: http.MethodPatch, path: prefix + "/settings", query: repoQuery(repo), key: NewKey(),
		contentType: "application/json", body: body, size: size,
	}, nil)
}
