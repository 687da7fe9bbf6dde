package web_test

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// user is a signed-in browser without scripts.
type user struct {
	t      *testing.T
	node   *apitest.Node
	cookie string
}

// adminOnFollower signs in to the follower of a new cluster.
func adminOnFollower(t *testing.T) (*apitest.World, user) {
	t.Helper()
	w := newWorld(t, nil, "a", "b")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w, user{t, w.Nodes["b"], w.Nodes["b"].SignIn()}
}

// withToken creates a token from a JSON request and signs in with it.
func (u user) withToken(request string) user {
	u.t.Helper()
	var created api.CreatedToken
	u.node.World.Nodes["a"].Call("POST", "/api/v1/tokens", request).Want(201).Decode(&created)
	resp := u.node.PostForm("", "/login", url.Values{"token": {created.Secret}}).Want(303)
	u.cookie, _, _ = strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	return u
}

func (u user) get(path string) *apitest.Response {
	u.t.Helper()
	return u.node.CallWithoutToken("GET", path, "", "Cookie", u.cookie, "Accept", "text/html")
}

func (u user) page(path string) string {
	u.t.Helper()
	resp := u.get(path).Want(200)
	wantPolicy(u.t, path, resp)
	return resp.Body
}

// post submits a form. fields alternates between name and value.
func (u user) post(path, form string, fields ...string) *apitest.Response {
	u.t.Helper()
	body := url.Values{"form": {form}}
	for pair := range slices.Chunk(fields, 2) {
		body.Add(pair[0], pair[1])
	}
	resp := u.node.PostForm(u.cookie, path, body, "Sec-Fetch-Site", "same-origin", "Accept", "text/html")
	wantPolicy(u.t, path, resp)
	return resp
}

// save submits a form that must be accepted, and returns the page that it redirects to.
func (u user) save(path, form string, fields ...string) string {
	u.t.Helper()
	return u.page(u.post(path, form, fields...).Want(303).Header.Get("Location"))
}

// formOf returns the ID of the form behind the button or Edit link that a screen reader announces as verb and target.
func (u user) formOf(page, verb, target string) string {
	u.t.Helper()
	name := regexp.QuoteMeta(verb + `<span class="visually-hidden"> ` + target + "<")
	if m := regexp.MustCompile(`name="form" value="([^"]+)"><button[^>]*>` + name).FindStringSubmatch(page); m != nil {
		return html.UnescapeString(m[1])
	}
	id, err := url.QueryUnescape(html.UnescapeString(capture(u.t, page, `[?;]edit=([^"]+)">`+name)))
	if err != nil {
		u.t.Fatal(err)
	}
	return id
}

// capture returns the first group of a pattern that must match the page.
func capture(t *testing.T, page, pattern string) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if m == nil {
		t.Fatalf("the page does not match %s:\n%s", pattern, page)
	}
	return m[1]
}

func secretValue(t *testing.T, n *apitest.Node, repo, name string) string {
	t.Helper()
	s, ok := n.State().Secret(repo, name)
	if !ok {
		return ""
	}
	value, err := apitest.Box(t).Open(s.Repo, s.Name, s.Sealed)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestSecretsPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, target = "/settings/secrets", "secret KEY for acme/api"
	page := u.save(path, "add-secret", "name", " KEY ", "value", "first-value\r\n", "repo", "acme/api")
	wantText(t, "after adding", page, []string{"Saved.", "<strong>KEY</strong>", "for acme/api"}, []string{"first-value"})
	if got := secretValue(t, u.node, "acme/api", "KEY"); got != "first-value" {
		t.Errorf("stored value = %q, want it without the line break", got)
	}
	u.save(path, u.formOf(page, "Edit", target), "value", "line 1\r\nline 2\r\n")
	if got := secretValue(t, u.node, "acme/api", "KEY"); got != "line 1\nline 2\n" {
		t.Errorf("stored value = %q, want both lines with LF", got)
	}

	remove := u.formOf(page, "Remove", target)
	wantText(t, "the confirmation", u.post(path, remove).Want(200).Body, []string{"Remove " + target + "?", `name="confirmed"`}, nil)
	if secretValue(t, u.node, "acme/api", "KEY") == "" {
		t.Fatal("the secret was removed without a confirmation")
	}
	wantText(t, "after removing", u.save(path, remove, "confirmed", "yes"), []string{"Removed.", "No secrets."}, nil)
	wantText(t, "removing it again", u.post(path, remove, "confirmed", "yes").Want(404).Body, []string{"no longer exists"}, nil)
}

// TestRejectedForms checks that an error appears beside its field, and that all input but secrets is kept.
func TestRejectedForms(t *testing.T) {
	w, u := adminOnFollower(t)
	const secret, kept = "do-not-echo", "acme/kept"
	for _, test := range []struct {
		tab, form, invalid string
		fields             []string
	}{
		{"secrets", "add-secret", "name", []string{"name", hostile, "value", secret, "repo", kept}},
		{"secrets", "add-secret", "name", []string{"name", "..", "value", secret, "repo", kept}},
		{"secrets", "add-secret", "name", []string{"name", "../tokens/x?y#z", "value", secret, "repo", kept}},
		{"secrets", "add-secret", "value", []string{"name", "KEY", "repo", kept}},
		{"registries", "add-registry", "host", []string{"host", "https://r.example", "username", kept, "password", secret}},
		{"tokens", "add-token", "name", []string{"name", strings.Repeat("n", 64), "role", "reader", "repos", kept}},
		{"forges", "add-forge", "kind", []string{"address", kept, "token", secret}},
		{"webhooks", "add-webhook", "url", []string{"name", "chat", "url", "ftp://x", "repos", kept, "secret", secret}},
		{"webhooks", "add-webhook", "name", []string{"name", "Chat!", "url", "https://x.example", "repos", kept}},
	} {
		before := w.Index
		page := u.post("/settings/"+test.tab, test.form, test.fields...).Want(422).Body
		wantText(t, test.form, page,
			[]string{`id="` + test.form + "-" + test.invalid + `-help"><p class="error"`, `value="` + kept + `"`}, []string{secret})
		if w.Index != before {
			t.Errorf("%s with %q changed the state", test.form, test.fields)
		}
	}
}

func TestFormKeepsInputWithoutLeader(t *testing.T) {
	w, u := adminOnFollower(t)
	w.Elect("")
	page := u.post("/settings/secrets", "add-secret", "name", "KEY", "value", "do-not-echo").Want(503).Body
	wantText(t, "without a leader", page, []string{"no leader", `value="KEY"`}, []string{"do-not-echo"})
}

func TestRegistriesPage(t *testing.T) {
	_, u := adminOnFollower(t)
	page := u.save("/settings/registries", "add-registry", "host", "r.example:5000", "username", "ci", "password", "pass word")
	if got := secretValue(t, u.node, "", fsm.RegistrySecret("r.example:5000")); got != `{"username":"ci","password":"pass word"}` {
		t.Errorf("stored credentials = %s", got)
	}
	wantText(t, "the secrets page", u.page("/settings/secrets"), []string{"No secrets."}, nil)
	page = u.save("/settings/registries", u.formOf(page, "Remove", "registry r.example:5000 for all repositories"), "confirmed", "yes")
	wantText(t, "after removing", page, []string{"No registry credentials."}, nil)
}

func TestTokensPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path = "/settings/tokens"
	fields := []string{"name", "bot", "role", "developer", "repos", "acme/api, acme/web", "expires_in", "24h"}
	page := u.post(path, "add-token", fields...).Want(200).Body
	token := capture(t, page, `id="new-secret" value="(nwa_[^"]+)"`)
	wantText(t, "after creating", page, []string{"developer for acme/api, acme/web", "expires on"}, nil)
	u.node.CallWithoutToken("GET", "/api/v1/builds", "", "Authorization", "Bearer "+token).Want(200)
	wantText(t, "the next visit", u.page(path), []string{"<strong>bot</strong>"}, []string{token})
	wantText(t, "posting again", u.post(path, "add-token", fields...).Want(409).Body, nil, []string{token})
	u.save(path, u.formOf(page, "Revoke", "token bot"), "confirmed", "yes")
	u.node.CallWithoutToken("GET", "/api/v1/builds", "", "Authorization", "Bearer "+token).Want(401)
}

func TestForgesPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, target = "/settings/forges", "forge git.example.org/acme"
	page := u.save(path, "add-forge", "address", "git.example.org/acme", "kind", "gitea", "token", "do-not-echo")
	wantText(t, "after adding", page, []string{"https://git.example.org/api/v1"}, []string{"do-not-echo"})
	edit := u.formOf(page, "Edit", target)
	wantText(t, "the edit form", u.page(path+"?edit="+url.QueryEscape(edit)),
		[]string{`value="gitea" selected`, `value="https://git.example.org/api/v1"`}, []string{"do-not-echo"})
	wantText(t, "after editing", u.save(path, edit, "kind", "gitlab", "token", "t"), []string{"https://git.example.org/api/v4"}, nil)
	wantText(t, "after removing", u.save(path, u.formOf(page, "Remove", target), "confirmed", "yes"), []string{"No forges."}, nil)
}

func TestWebhooksPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path = "/settings/webhooks"
	page := u.post(path, "add-webhook", "name", "chat", "url", "https://chat.example/hook", "on", "failed", "on", "errored").Want(200).Body
	secret := capture(t, page, `id="new-secret" value="(whsec_[^"]+)"`)
	wantText(t, "after adding", page, []string{"on failed, errored"}, nil)
	edit := u.formOf(page, "Edit", "webhook chat")
	wantText(t, "the edit form", u.page(path+"?edit="+edit), []string{`value="failed" checked`}, []string{secret, `value="passed" checked`})
	wantText(t, "after editing", u.save(path, edit, "url", "https://chat.example/hook"), []string{"on every status"}, []string{"whsec_"})
	test := u.formOf(page, "Send test", "to webhook chat")
	wantText(t, "a failed test", u.post(path, test).Want(200).Body, []string{`role="alert">Test event for chat: not delivered (HTTP 403)`}, nil)
	u.save(path, edit, "url", "https://chat.example/hook", "secret", "shared key") // the secret that the fake receiver accepts
	wantText(t, "a passed test", u.post(path, test).Want(200).Body, []string{"Test event for chat: delivered (HTTP 204)"}, nil)
	page = u.save(path, u.formOf(page, "Remove", "webhook chat"), "confirmed", "yes")
	wantText(t, "after removing", page, []string{"No outgoing webhooks."}, nil)
}

func TestJobStatusesButton(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, fact = "/settings/forges", "a status for each job"
	page := u.save(path, "add-forge", "address", "github.com", "token", "swordfish")
	wantText(t, "a new forge", page, nil, []string{fact})
	page = u.save(path, u.formOf(page, "Turn on job statuses", "for forge github.com"))
	wantText(t, "after turning on", page, []string{fact}, nil)
	page = u.save(path, u.formOf(page, "Turn off job statuses", "for forge github.com"))
	wantText(t, "after turning off", page, nil, []string{fact})
}

func TestChatWebhookForm(t *testing.T) {
	_, u := adminOnFollower(t)
	const path = "/settings/webhooks"
	page := u.save(path, "add-webhook", "name", "chat", "format", "slack", "url", "https://chat.example/T0/swordfish", "on_change", "true")
	wantText(t, "after adding", page, []string{"https://chat.example/***", "only when the result changes"}, []string{"swordfish", "whsec_"})
	edit := u.formOf(page, "Edit", "webhook chat")
	wantText(t, "the edit form", u.page(path+"?edit="+edit), []string{`value="slack" selected`, `value="true" selected`}, []string{"swordfish"})
	page = u.save(path, edit, "format", "slack", "url", "https://chat.example/***", "on", "failed")
	wantText(t, "after editing", page, []string{"on failed"}, []string{"only when the result changes"})
}

func TestSettingsPermissions(t *testing.T) {
	_, admin := adminOnFollower(t)
	const path = "/settings/secrets"
	for _, repo := range []string{"", "acme/api", "other/private"} {
		admin.save(path, "add-secret", "name", "KEY", "value", "a value", "repo", repo)
	}
	admin.node.PostForm(admin.cookie, path, url.Values{"form": {"add-secret"}, "name": {"X"}, "value": {"a value"}},
		"Sec-Fetch-Site", "cross-site").Want(403)

	reader := admin.withToken(`{"name":"r","role":"reader"}`)
	wantText(t, "a reader's menu", reader.page("/"), nil, []string{`href="/settings"`})
	reader.get(path).Want(403)

	developer := admin.withToken(`{"name":"d","role":"developer"}`)
	wantText(t, "a developer's page", developer.page(developer.get("/settings").Want(303).Header.Get("Location")),
		[]string{`href="/settings"`}, []string{`name="form"`, "?edit=", "/settings/tokens"})
	developer.post(path, "add-secret", "name", "X", "value", "a value").Want(403)

	scoped := admin.withToken(`{"name":"s","role":"admin","repos":["acme/api"]}`)
	wantText(t, "a scoped admin's page", scoped.page(path), []string{"secret KEY for acme/api"},
		[]string{"other/private", "secret KEY for all repositories", "/settings/tokens"})
	scoped.post(path, "add-secret", "name", "X", "value", "a value", "repo", "other/private").Want(403)
	scoped.get("/settings/tokens").Want(403)
}
