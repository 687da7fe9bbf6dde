package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func connectionOf(address, webURL string) Command {
	return Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: ForgeTargetName(address), Kind: KindGitLab, URL: webURL + "/api/v4", Sealed: []byte(address),
		Connection: &ForgeConnection{WebURL: webURL, Product: "GitLab"},
	}}}
}

func TestConnectedForge(t *testing.T) {
	newRepoEnv(t, stateversion.Trust-1).want(ErrVersionTooNew, connectionOf("example.com", "https://example.com"))
	env := newRepoEnv(t, stateversion.Trust)
	env.must(connectionOf("example.com:8443/lab", "https://example.com:8443/Lab"))
	env.must(connectionOf("example.com:8443/lab/acme", "https://example.com:8443/Lab"))
	for cloneURL, want := range map[string]string{
		"https://example.com:8443/Lab/Acme/backend/api.git": "example.com:8443/lab/acme Acme/backend/api",
		"https://example.com:8443/Lab/acme-labs/api":        "example.com:8443/lab acme-labs/api",
		"ssh://git@example.com:2222/acme/api.git":           "example.com:8443/lab/acme acme/api",
		"http://example.com:8443/Lab/acme/api.git":          "",
		"https://example.com/Lab/acme/api.git":              "",
		"https://example.org:8443/Lab/acme/api.git":         "",
		"https://example.com:8443/Labs/acme/api.git":        "",
		"https://example.com:8443/Lab/acme/../other/api":    "",
	} {
		got := ""
		if forge, path, ok := env.ConnectedForge(cloneURL); ok {
			got = forge.Short() + " " + path
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", cloneURL, got, want)
		}
	}
}

func TestForgeCredentialsNeedTheLinkedURL(t *testing.T) {
	const linked, other = "https://example.com/acme/api.git", "https://example.com/acme/secret.git"
	env := newRepoEnv(t, stateversion.Trust)
	env.must(connectionOf("example.com", "https://example.com"))
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: linked, Link: &ForgeLink{}, By: "ann"}})
	env.must(pushOf("acme/secret", other, "a", RepoFacts{}))
	if a := env.CloneAccess("acme/api", linked); a == nil || string(a.Forge.Sealed) != "example.com" || a.ForgePath != "acme/api" {
		t.Errorf("linked repository: %+v", a)
	}
	for _, repo := range []string{"acme/api", "acme/secret"} {
		if a := env.CloneAccess(repo, other); a != nil {
			t.Errorf("%s at another path: %+v", repo, a)
		}
	}
	env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: other, By: "ann"}})
	if a := env.CloneAccess("acme/api", other); a != nil {
		t.Errorf("after a change of the URL: %+v", a)
	}
}

const hookURL = "https://ci.test/hooks/gitea"

func linkOf(repo string, link ForgeLink) Command {
	return Command{ChangeRepo: &ChangeRepo{Name: repo, Link: &link, By: "ann"}}
}

func (env *repoEnv) wantAwaitsWebhook(repo string, want bool) {
	env.t.Helper()
	if r, _ := env.Repo(repo); r.AwaitsWebhook != want {
		env.t.Errorf("%s: AwaitsWebhook = %t, want %t", repo, r.AwaitsWebhook, want)
	}
}

func TestLinkStoresForgeID(t *testing.T) {
	env := newRepoEnv(t, stateversion.Outcomes)
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, Link: &ForgeLink{ForgeID: "7"}, By: "ann"}})
	env.must(linkOf("acme/api", ForgeLink{WebhookURL: hookURL}))
	if r, _ := env.Repo("acme/api"); r.ForgeID != "7" {
		t.Errorf("ForgeID = %q, want 7", r.ForgeID)
	}
}

// A webhook from the broker has passed no comparison of IDs.
func TestWebhookWithoutTheLinkedID(t *testing.T) {
	env := newRepoEnv(t, stateversion.Outcomes)
	connection := connectionOf("forge.test", "https://forge.test")
	env.must(connection)
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, Link: &ForgeLink{ForgeID: "7"}, By: "ann"}})
	want := func(c Command, unconfirmed bool, id string) *Build {
		t.Helper()
		b, _ := env.Build(env.must(c).Build)
		if r, _ := env.Repo("acme/api"); b.Commit.RepoUnconfirmed != unconfirmed || r.ForgeID != id {
			t.Errorf("commit %s: unconfirmed = %t, ID %s", b.Commit.SHA, b.Commit.RepoUnconfirmed, r.ForgeID)
		}
		return b
	}
	confirmed := want(pushOf("acme/api", apiURL, "a", RepoFacts{ID: "7"}), false, "7")
	want(Command{AddBuild: &AddBuild{Key: "retry", Commit: confirmed.Commit, RetryOf: confirmed.ID}}, false, "7")
	want(pushOf("acme/api", apiURL, "b", RepoFacts{}), true, "7")
	other := pushOf("acme/api", apiURL, "c", RepoFacts{ID: "8"})
	first := want(other, true, "7")
	other.AddBuild.Key, other.AddBuild.RetryOf = "replay", first.ID
	want(other, true, "7")
	env.must(Command{RemoveListener: &RemoveNotificationTarget{Name: connection.SetListener.Listener.Name}})
	want(pushOf("acme/api", apiURL, "d", RepoFacts{ID: "8"}), false, "8")
}

func TestAwaitsWebhook(t *testing.T) {
	env := newRepoEnv(t, stateversion.Outcomes)
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, Link: &ForgeLink{}, By: "ann"}})
	env.must(Command{ObserveRepo: &ObserveRepo{Name: "acme/api", CloneURL: apiURL, PollError: "access denied"}})
	env.wantAwaitsWebhook("acme/api", true)
	env.must(Command{ObserveRepo: &ObserveRepo{Name: "acme/api", CloneURL: apiURL, Delivered: true}}) // an early ping
	if r, _ := env.Repo("acme/api"); r.PollError == "" {
		t.Error("a delivery cleared the poll error")
	}
	for range 2 {
		env.must(linkOf("acme/api", ForgeLink{WebhookURL: hookURL}))
		env.wantAwaitsWebhook("acme/api", false)
	}
	env.must(linkOf("acme/api", ForgeLink{WebhookURL: "https://other.test/hooks/gitea"}))
	env.wantAwaitsWebhook("acme/api", true)
}

func TestLinksOfEarlierVersions(t *testing.T) {
	env := newRepoEnv(t, stateversion.Outcomes-1)
	urlOf := func(repo string) string { return "https://forge.test/" + repo + ".git" }
	repos := []string{"acme/silent", "acme/pushed", "acme/pulled"}
	for _, repo := range repos {
		env.must(Command{AddRepo: &AddRepo{Name: repo, CloneURL: urlOf(repo), Link: &ForgeLink{}, By: "ann"}})
		env.must(linkOf(repo, ForgeLink{WebhookURL: hookURL}))
	}
	env.must(pushOf("acme/pushed", urlOf("acme/pushed"), "a", RepoFacts{ID: "1"}))
	pull := pushOf("acme/pulled", urlOf("acme/pulled"), "b", RepoFacts{})
	c := &pull.AddBuild.Commit
	c.Event, c.Ref, c.Delivery = EventPullRequest, "refs/pull/1/head", "d1"
	env.must(pull)
	env.wantAwaitsWebhook("acme/silent", false)
	if _, ok := env.Remote("acme/silent"); ok {
		t.Error("a registration created a remote before the upgrade")
	}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	for _, repo := range repos {
		env.wantAwaitsWebhook(repo, repo == "acme/silent")
		if _, ok := env.Remote(repo); !ok {
			t.Errorf("%s has no remote", repo)
		}
	}
}
