package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func newNotificationWorld(t *testing.T) (*apitest.World, *apitest.Node) {
	w := newWorld(t, nil, "a", "b")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w, w.Nodes["a"]
}

func TestForges(t *testing.T) {
	w, n := newNotificationWorld(t)
	const token = "swordfish-and-more"
	n.Call("PUT", "/api/v1/forges/GitHub.com", `{"token":"`+token+`"}`).Want(204)
	n.Call("PUT", "/api/v1/forges/git.example.com:3000%2Facme", `{"token":"`+token+`","kind":"gitea"}`).Want(204)
	n.Call("PUT", "/api/v1/forges/example.com%2Flab", `{"token":"`+token+`","kind":"gitlab","url":"https://example.com/lab/api/v4/"}`).Want(204)
	var page struct{ Forges []api.Forge }
	listed := w.Nodes["b"].Call("GET", "/api/v1/forges", "").Want(200)
	listed.Decode(&page)
	if strings.Contains(listed.Body, token) || len(page.Forges) != 3 {
		t.Fatalf("unexpected list: %s", listed.Body)
	}
	for i, want := range []string{
		"example.com/lab gitlab https://example.com/lab/api/v4",
		"git.example.com:3000/acme gitea https://git.example.com:3000/api/v1", "github.com github https://api.github.com",
	} {
		if f := page.Forges[i]; f.Address+" "+string(f.Kind)+" "+f.URL != want || f.By != "admin" {
			t.Errorf("listed %+v, want %s", f, want)
		}
	}
	target, _ := n.State().NotificationTarget(fsm.ForgeTargetName("github.com"))
	if got, err := apitest.Box(t).Open("", target.SealedFor(), target.Sealed); err != nil || got != token {
		t.Errorf("decrypted token = %q, %v", got, err)
	}
	moved := *target
	moved.URL = "https://evil.example.com"
	if got, err := apitest.Box(t).Open("", moved.SealedFor(), target.Sealed); err == nil {
		t.Errorf("the token decrypts for another URL: %q", got)
	}
	n.Call("DELETE", "/api/v1/forges/git.example.com:3000%2Facme", "").Want(204)
	n.Call("DELETE", "/api/v1/forges/git.example.com:3000%2Facme", "").WantProblem(404, api.CodeNotFound)
	for path, body := range map[string]string{
		"git.example.com":         `{"token":"x"}`,
		"-x.example.com":          `{"token":"x","kind":"gitea"}`,
		"git.example.com%2F..%2F": `{"token":"x","kind":"gitea"}`,
		"github.com":              `{"token":""}`,
		"gitlab.com":              `{"token":"x","url":"https://user:pass@gitlab.com"}`,
		"codeberg.org":            `{"token":"x","url":"file:///etc/passwd"}`,
		"codeberg.org%2Fa":        `{"token":"x","kind":"webhook"}`,
	} {
		if resp := n.Call("PUT", "/api/v1/forges/"+path, body); resp.Status != 422 {
			t.Errorf("%s %s: response %d %s", path, body, resp.Status, resp.Body)
		}
	}
	if n.CallWithoutToken("PUT", "/api/v1/forges/github.com", `{"token":"x"}`).Status != 401 {
		t.Error("an anonymous request was not rejected with 401")
	}
}

func TestForgeJobStatuses(t *testing.T) {
	_, n := newNotificationWorld(t)
	const path = "/api/v1/forges/github.com"
	n.Call("PATCH", path, `{"job_statuses":true}`).WantProblem(404, api.CodeNotFound)
	for _, step := range []struct {
		method, body string
		want         bool
	}{
		{"PUT", `{"token":"a"}`, false}, {"PATCH", `{"job_statuses":true}`, true}, {"PUT", `{"token":"b"}`, true},
		{"PATCH", `{}`, true}, {"PATCH", `{"job_statuses":false}`, false},
	} {
		n.Call(step.method, path, step.body).Want(204)
		var page struct{ Forges []api.Forge }
		if n.Call("GET", "/api/v1/forges", "").Want(200).Decode(&page); page.Forges[0].JobStatuses != step.want {
			t.Errorf("after %s %s: job statuses = %v", step.method, step.body, !step.want)
		}
	}
}

func TestWebhooks(t *testing.T) {
	w, n := newNotificationWorld(t)
	var created, updated api.WebhookSecret
	n.Call("PUT", "/api/v1/webhooks/chat", `{"url":"https://chat.example.com/x"}`).Want(200).Decode(&created)
	n.Call("PUT", "/api/v1/webhooks/chat", `{"url":"https://chat.example.com/x","repos":"acme/*","on":["failed","errored"]}`).Want(200).Decode(&updated)
	if !strings.HasPrefix(created.Secret, "whsec_") || updated.Secret != "" {
		t.Errorf("secrets: %q on create and %q on update, want one only on create", created.Secret, updated.Secret)
	}
	lost := created.Secret // as if the response was lost
	n.Call("PUT", "/api/v1/webhooks/chat", `{"url":"https://chat.example.com/x","new_secret":true}`).Want(200).Decode(&created)
	if !strings.HasPrefix(created.Secret, "whsec_") || created.Secret == lost {
		t.Errorf("new_secret returned %q, want a new secret", created.Secret)
	}
	n.Call("PUT", "/api/v1/webhooks/chat", `{"url":"https://chat.example.com/x","new_secret":true,"secret":"own"}`).WantProblem(422, api.CodeInvalid)
	target, _ := n.State().NotificationTarget(fsm.WebhookTargetName("chat"))
	if got, err := apitest.Box(t).Open("", target.SealedFor(), target.Sealed); err != nil || got != created.Secret {
		t.Errorf("decrypted secret = %q, %v", got, err)
	}
	n.Call("PUT", "/api/v1/webhooks/chat", `{"url":"https://chat.example.com/y"}`).Want(200).Decode(&updated)
	if updated.Secret == "" || updated.Secret == created.Secret {
		t.Errorf("secret after changing the URL = %q, want a new one", updated.Secret)
	}
	own := n.Call("PUT", "/api/v1/webhooks/own", `{"url":"http://10.0.0.1/x","secret":"shared key"}`).Want(200)
	if got := own.Header.Get(api.HeaderIndex); got != fmt.Sprint(w.Index) {
		t.Errorf("index header = %s, want %d", got, w.Index)
	}
	for name, want := range map[string]fsm.DeliveryStatus{"own": fsm.Delivered, "chat": fsm.DeliveryFailed} {
		var resp fsm.DeliveryResult
		if n.Call("POST", "/api/v1/webhooks/"+name+"/test", "").Want(200).Decode(&resp); resp.Fate != want || resp.At.IsZero() {
			t.Errorf("test of %s: result %+v", name, resp)
		}
	}
	var page struct{ Webhooks []api.Webhook }
	listed := w.Nodes["b"].Call("GET", "/api/v1/webhooks", "").Want(200)
	listed.Decode(&page)
	if strings.Contains(listed.Body, "whsec_") || len(page.Webhooks) != 2 || page.Webhooks[0].Name != "chat" {
		t.Errorf("unexpected list: %s", listed.Body)
	}
	n.Call("DELETE", "/api/v1/webhooks/own", "").Want(204)
	n.Call("POST", "/api/v1/webhooks/own/test", "").WantProblem(404, api.CodeNotFound)
	for _, body := range []string{`{"url":"x"}`, `{"url":"https://x.example.com","on":["done"]}`, `{"url":"https://x.example.com","repos":"["}`, `{"url":"https://u:p@x.example.com"}`} {
		if resp := n.Call("PUT", "/api/v1/webhooks/bad", body); resp.Status != 422 {
			t.Errorf("%s: response %d %s", body, resp.Status, resp.Body)
		}
	}
}
