package api_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// replacedForge has a repository with one ID at every path, and counts the webhooks that are set.
type replacedForge struct {
	api.ForgeAPI
	id                    string
	lookupErr, webhookErr error
	webhooks              int
}

func (f *replacedForge) Identify(context.Context, *fsm.ForgeCredentials, string) (id, rootURL string, err error) {
	return f.id, "", f.lookupErr
}

func (*replacedForge) LocalAddress(context.Context, string) string { return "" }

func (*replacedForge) SetAppWebhook(context.Context, *fsm.ForgeCredentials, string, string) []string {
	return nil
}

func (f *replacedForge) SetWebhook(context.Context, *fsm.ForgeCredentials, string, string, string) error {
	if f.webhookErr == nil {
		f.webhooks++
	}
	return f.webhookErr
}

func TestNewSecretDoesNotAcceptAnotherRepository(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	w.Must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: fsm.ForgeTargetName("git.test"), Kind: fsm.KindGitea, URL: "https://git.test/api/v1",
		Sealed: []byte("token"), Connection: &fsm.ForgeConnection{WebURL: "https://git.test"},
	}}})
	link := &fsm.ForgeLink{ForgeID: "1", WebhookURL: "http://a/hooks/gitea"}
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://git.test/acme/api.git", Link: link, By: "ann"}})
	deps, forge := n.Deps(), &replacedForge{id: "2"}
	deps.Forges = forge
	s, err := api.New(api.Config{URL: "http://a", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	change := func(body, wantID string, wantWebhooks int) {
		t.Helper()
		old, _ := n.State().Repo("acme/api")
		wantFailure, wantWarning := forge.webhooks == wantWebhooks, old.ForgeID != wantID
		req := httptest.NewRequest(http.MethodPatch, "/api/v1/repos/acme%2Fapi", strings.NewReader(body))
		req.Header = http.Header{"Authorization": {"Bearer " + n.Auth.Token()}, "Content-Type": {"application/json"}}
		resp := httptest.NewRecorder()
		s.Handler().ServeHTTP(resp, req)
		r, _ := n.State().Repo("acme/api")
		if strings.Contains(resp.Body.String(), `"warning"`) != wantWarning {
			t.Errorf("%s: response %s; want a warning: %t", body, resp.Body, wantWarning)
		}
		failed := strings.Contains(resp.Body.String(), `"forge_error"`)
		if resp.Code != http.StatusOK || r.ForgeID != wantID || forge.webhooks != wantWebhooks || failed != wantFailure {
			t.Errorf("%s: ID %s, %d webhooks, response %d %s", body, r.ForgeID, forge.webhooks, resp.Code, resp.Body)
		}
	}
	change(`{"generate_webhook_secret": true}`, "1", 0)
	forge.lookupErr = errors.New("502 Bad Gateway")
	change(`{"generate_webhook_secret": true}`, "1", 0)
	change(`{"register_webhook": true}`, "1", 0)
	forge.lookupErr = nil
	change(`{"register_webhook": true}`, "2", 1)
	change(`{"generate_webhook_secret": true}`, "2", 2)
	forge.id, forge.webhookErr = "3", errors.New("403 Forbidden") // the account of a polled repository need not be an admin
	change(`{"register_webhook": true}`, "3", 2)
}
