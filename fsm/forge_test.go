package fsm

import "testing"

func connectionOf(address, webURL string) Command {
	return Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: ForgeTargetName(address), Kind: KindGitLab, URL: webURL + "/api/v4", Sealed: []byte(address),
		Connection: &ForgeConnection{WebURL: webURL, Product: "GitLab"},
	}}}
}

func TestConnectedForge(t *testing.T) {
	newRepoEnv(t, sinceTrust-1).want(ErrVersionTooNew, connectionOf("example.com", "https://example.com"))
	env := newRepoEnv(t, sinceTrust)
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
	env := newRepoEnv(t, sinceTrust)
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
