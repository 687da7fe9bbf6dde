package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

func TestSecretsOfGroups(t *testing.T) {
	_, n := newNotificationWorld(t)
	for _, scope := range []string{"", "acme/**", "acme/ops/**", "acme/ops/own"} {
		n.Call("PUT", "/api/v1/secrets/TOKEN?repo="+scope, `{"value":"a value"}`).Want(204)
	}
	for repo, want := range map[string]string{
		"acme/api": "acme/**", "acme/backend/api": "acme/**", "acme/ops/eu/api": "acme/ops/**",
		"acme/ops/own": "acme/ops/own", "acme-labs/api": "", "acme": "",
	} {
		if got, _ := n.State().Secret(repo, "TOKEN"); got.Repo != want {
			t.Errorf("%s gets the secret of %q, want %q", repo, got.Repo, want)
		}
	}
	var page secretPage
	n.Call("GET", "/api/v1/secrets?repo=acme/backend/api", "").Want(200).Decode(&page)
	if len(page.Secrets) != 2 || page.Secrets[1].Repo != "acme/**" {
		t.Errorf("listed %+v", page.Secrets)
	}
	for _, scope := range []string{"acme/*", "*", "**", "/**", "acme/**/api"} {
		n.Call("PUT", "/api/v1/secrets/TOKEN?repo="+scope, `{"value":"a value"}`).WantProblem(422, api.CodeInvalid)
	}
	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/ops/**", "").Want(204)
	n.Call("DELETE", "/api/v1/secrets/TOKEN?repo=acme/ops/**", "").WantProblem(404, api.CodeNotFound)
}

func TestTokensForgesAndWebhooksOfGroups(t *testing.T) {
	w, n := newNotificationWorld(t)
	n.Call("POST", "/api/v1/tokens", `{"name":"ci","role":"reader","repos":["acme/**"]}`).Want(201)
	if token, _ := n.State().APITokenByName("ci"); !token.Covers("acme/backend/api") || token.Covers("acme-labs/api") {
		t.Errorf("the token is for the wrong repositories: %+v", token)
	}

	deep := "acme" + strings.Repeat("/sub", 19)
	forge := "/api/v1/forges/" + strings.ReplaceAll("gitlab.com/"+deep+"/**", "/", "%2F")
	n.Call("PUT", forge, `{"token":"a token"}`).Want(204)
	n.Call("PUT", "/api/v1/webhooks/group", `{"url":"https://example.com/","repos":"acme/**"}`).Want(200)
	n.Call("PUT", "/api/v1/webhooks/children", `{"url":"https://example.com/","repos":"acme/*"}`).Want(200)
	c := fsm.Commit{
		Repo: deep + "/api", CloneURL: "https://gitlab.com/" + deep + "/api.git", SHA: strings.Repeat("a", 40),
		Ref: "refs/heads/main", Event: fsm.EventPush,
	}
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	var notified []string
	for target := range n.State().NotificationTargets() {
		if target.Waiting > 0 {
			notified = append(notified, target.Short())
		}
	}
	if want := []string{"gitlab.com/" + deep, "group"}; !slices.Equal(notified, want) {
		t.Errorf("notified %q, want %q", notified, want)
	}
	n.Call("DELETE", forge, "").Want(204)
}

func TestGroupsNeedUpgradedNodes(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 5}})
	n := w.Nodes["a"]
	n.Call("PUT", "/api/v1/secrets/TOKEN?repo=acme/**", `{"value":"a value"}`).WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/tokens", `{"name":"ci","role":"reader","repos":["acme/**"]}`).WantProblem(409, api.CodeConflict)
}
