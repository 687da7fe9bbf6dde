package web_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	addRepoPath      = "/settings/repos"
	repoSettingsPath = "/settings/repos/acme/api"
)

// storedSetting returns the value that is stored for exactly this scope, or "unset".
func (u user) storedSetting(repo, name string) string {
	if s, ok := u.node.State().Setting(repo, name); ok && s.Repo == repo {
		return s.Value
	}
	return "unset"
}

func (u user) wantSetting(repo, name, want string) {
	u.t.Helper()
	if got := u.storedSetting(repo, name); got != want {
		u.t.Errorf("setting %s of %q = %q, want %q", name, repo, got, want)
	}
}

// allTabs returns the pages of all tabs of the settings at path.
func (u user) allTabs(path string) (pages string) {
	u.t.Helper()
	nav := capture(u.t, u.page(path), `<nav aria-label="Settings">(.*)</nav>`)
	for _, m := range regexp.MustCompile(`href="([^"]+)"`).FindAllStringSubmatch(nav, -1) {
		pages += u.page(m[1])
	}
	return pages
}

func TestClusterSettingsPage(t *testing.T) {
	w, u := adminOnFollower(t)
	const path = "/settings/cluster"
	page := u.page(path)
	for _, d := range settings.Catalog() {
		if shown := strings.Contains(page, "<code>"+d.Name+"</code>"); shown == (d.Scope == settings.RepoOnly) {
			t.Errorf("setting %s with scope %s: shown = %v", d.Name, d.Scope, shown)
		}
	}
	wantText(t, "an invalid number", u.post(path, "edit-queue-limit", "queue-limit", "many").Want(422).Body,
		[]string{`id="edit-queue-limit-queue-limit-help"><p class="error"`, `value="many"`}, nil)
	page = u.save(path, "edit-default-image", "default-image", "debian:12")
	wantText(t, "after saving", page, []string{">debian:12</span>", "set by admin"}, nil)
	u.wantSetting("", "default-image", "debian:12")
	wantText(t, "a boolean's form", u.page(path+"?edit=edit-build-forks"), []string{`value="false" selected`}, nil)

	const secret = "a-long-webhook-secret"
	wantText(t, "a secret setting", u.save(path, "edit-webhook-secret", "webhook-secret", secret), []string{"(hidden)"}, []string{secret})
	wantText(t, "its form", u.page(path+"?edit=edit-webhook-secret"), []string{`type="password"`}, []string{secret})

	before, reset := w.Index, u.formOf(page, "Reset", "Default image")
	if u.post(path, reset).Want(200); w.Index != before {
		t.Error("the setting was reset without a confirmation")
	}
	u.save(path, reset, "confirmed", "yes")
	u.wantSetting("", "default-image", "unset")
	wantText(t, "a developer's page", u.withToken(`{"name":"d","role":"developer"}`).page(path), []string{"default-image"}, []string{"?edit="})
}

func TestVariablesPage(t *testing.T) {
	_, u := adminOnFollower(t)
	const path = "/settings/variables"
	wantText(t, "an invalid name", u.post(path, "add-variable", "name", "1 X", "value", "kept").Want(422).Body,
		[]string{`role="alert"`, "kept</textarea>"}, nil)
	page := u.save(path, "add-variable", "name", "GREETING", "value", hostile)
	u.wantSetting("", "var.GREETING", hostile)
	u.save(path, u.formOf(page, "Edit", "variable GREETING"), "var.GREETING", "\r\ntwo\r\n")
	u.wantSetting("", "var.GREETING", "\ntwo\n")
	wantText(t, "the edit form", u.page(path+"?edit=edit-var.GREETING"), []string{">\n\ntwo\n</textarea>"}, nil)
	u.save(path, u.formOf(page, "Remove", "variable GREETING"), "confirmed", "yes")
	u.wantSetting("", "var.GREETING", "unset")
}

func TestAddRepository(t *testing.T) {
	w, u := adminOnFollower(t)
	for _, path := range []string{"/", "/repos"} {
		wantText(t, path, u.page(path), []string{`href="` + addRepoPath + `"`}, nil)
	}
	wantText(t, "a password in the URL",
		u.post(addRepoPath, "add-repo", "clone_url", "https://ci:do-not-echo@github.com/acme/api.git").Want(422).Body,
		[]string{`id="add-repo-clone_url-help"><p class="error"`, `value="https://github.com/acme/api.git"`}, []string{"do-not-echo"})

	page := u.post(addRepoPath, "add-repo", "clone_url", "git@github.com:acme/private.git", "deploy-key", "yes").Want(200).Body
	wantText(t, "with a deploy key and a webhook", page,
		[]string{"cannot be read yet", `value="ssh-ed25519 `, "/hooks/github", `href="/run?repo=acme%2Fprivate"`}, []string{"/hooks/gitlab"})
	secret := capture(t, page, `id="new-secret" value="([^"]+)"`)
	wantText(t, "its settings", u.page("/settings/repos/acme/private?tab=cloning")+u.page("/settings/repos/acme/private?tab=webhook"),
		[]string{`value="ssh-ed25519 `}, []string{secret, "PRIVATE KEY"})

	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: sha}}
	u.post(addRepoPath, "add-repo", "clone_url", "https://github.com/acme/api.git", "poll", "1m").Want(200)
	page = u.page("/repos/acme/api")
	wantText(t, "with polling", page, []string{"<h1>acme/api</h1>", "No builds yet", `href="/run?repo=acme%2fapi"`}, []string{"/builds/0"})
	u.wantSetting("acme/api", "poll", "1m")
	wantText(t, "the list", u.page("/repos"), []string{"acme/api", "no builds yet"}, []string{"/builds/0"})
	u.post(addRepoPath, "add-repo", "clone_url", "https://github.com/acme/api.git").Want(409)
}

func TestRepositorySettings(t *testing.T) {
	w, u := adminOnFollower(t)
	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: sha}}
	u.post(addRepoPath, "add-repo", "clone_url", "https://github.com/acme/api.git", "poll", "1m").Want(200)
	u.save("/settings/cluster", "edit-default-image", "default-image", "debian:12")
	u.save("/settings/secrets", "add-secret", "name", "SHARED", "value", "a value")
	wantText(t, "inherited values", u.allTabs(repoSettingsPath), []string{"inherited from the cluster", "<strong>SHARED</strong>"},
		[]string{"unset-default-image", "secret SHARED for all repositories", "github-host"})

	u.save(repoSettingsPath, "edit-default-image", "default-image", "alpine")
	u.wantSetting("acme/api", "default-image", "alpine")
	u.wantSetting("", "default-image", "debian:12")
	u.save(repoSettingsPath, "add-variable", "name", "LEVEL", "value", "debug")
	u.wantSetting("acme/api", "var.LEVEL", "debug")
	u.save(repoSettingsPath, "add-secret", "name", "KEY", "value", "a value", "repo", "other/repo")
	if secretValue(t, u.node, "acme/api", "KEY") != "a value" || secretValue(t, u.node, "other/repo", "KEY") != "" {
		t.Error("the secret was not stored for the page's repository")
	}
	capture(t, u.post(repoSettingsPath, "generate-webhook-secret").Want(200).Body, `id="new-secret" value="([^"]+)"`)
	wantText(t, "replacing the secret", u.post(repoSettingsPath, "generate-webhook-secret").Want(200).Body,
		[]string{`name="confirmed"`}, []string{"new-secret"})
	wantText(t, "a reachable remote", u.post(repoSettingsPath, "test-remote").Want(200).Body, []string{"The remote can be read"}, nil)
	w.Remote = nil
	wantText(t, "an unreachable remote", u.post(repoSettingsPath, "test-remote").Want(200).Body, []string{"connection refused"}, nil)

	wantText(t, "a developer's page", u.withToken(`{"name":"d","role":"developer"}`).allTabs(repoSettingsPath), nil, []string{`name="form"`, "edit="})
	outsider := u.withToken(`{"name":"o","role":"admin","repos":["other/repo"]}`)
	outsider.get(repoSettingsPath).Want(404)
	outsider.post(repoSettingsPath, "remove-repo", "confirmed", "yes").Want(404)

	wantText(t, "after renaming", u.save(repoSettingsPath, "rename", "name", "acme/backend"), []string{"Settings of acme/backend"}, nil)
	wantText(t, "its variables", u.page("/settings/repos/acme/backend?tab=variables"), []string{"LEVEL"}, nil)
	wantText(t, "after removing", u.save("/settings/repos/acme/backend", "remove-repo", "confirmed", "yes"), []string{"No repositories yet"}, nil)
}

func TestRepositoryRefs(t *testing.T) {
	w, u := adminOnFollower(t)
	for i, ref := range []string{"heads/main", "heads/fix", "pull/7/head", "tags/v1", "heads/main", "pull/7/head", "heads/next"} {
		c := fsm.Commit{
			Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", SHA: strings.Repeat(fmt.Sprint(i+1), 40),
			Ref: "refs/" + ref, Event: fsm.EventPush, Message: hostile,
		}
		if strings.HasPrefix(ref, "pull") {
			c.Event, c.PullRequest = fsm.EventPullRequest, 7
		}
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(i), Commit: c}})
	}
	for query, want := range map[string]string{
		"": "next:7 main:5 fix:2 ", "&limit=2": "next:7 main:5 5", "&limit=2&cursor=5": "fix:2 ",
		"&kind=pull_request": "7:6 ", "&kind=tag": "v1:4 ",
	} {
		var list api.RefList
		u.node.Call("GET", "/api/v1/refs?repo=acme/api"+query, "").Want(200).Decode(&list)
		got := ""
		for _, ref := range list.Refs {
			got += fmt.Sprintf("%s:%d ", ref.Name, ref.Build.ID)
		}
		if got += list.Next; got != want {
			t.Errorf("refs and cursor for %q = %q, want %q", query, got, want)
		}
	}
	u.node.Call("GET", "/api/v1/refs?repo=acme/none", "").WantProblem(404, api.CodeNotFound)
	u.withToken(`{"name":"o","role":"reader","repos":["other/repo"]}`).get("/api/v1/refs?repo=acme/api").Want(404)

	page := u.page("/repos/acme/api")
	wantText(t, "the branches", capture(t, page, `(?s)id="branch-list"(.*?)</section>`),
		[]string{`href="https://github.com/acme/api/tree/fix"`, `href="/builds/5"`}, []string{`href="/builds/1"`, "pull/7"})
	wantText(t, "the pull requests", capture(t, page, `(?s)id="pull_request-list"(.*?)</section>`),
		[]string{`href="https://github.com/acme/api/pull/7"`, `href="/builds/6"`}, []string{`href="/builds/3"`})
	wantText(t, "the builds", page, []string{`class="to" href="/builds/1"`, `href="https://github.com/acme/api"`}, nil)
}
