package forge

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

func startApp(t *testing.T, lifetime time.Duration) (*forgetest.Forge, Client) {
	fake := &forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{"acme/api", "acme/web", "otter/blog"}}
	fake.App.TokenLifetime = lifetime
	return fake, clientOf(t, fake.Start(t), Config{AppID: fake.App.ID, Secret: fake.App.Key()})
}

func TestAppRenewsTokens(t *testing.T) {
	for lifetime, want := range map[time.Duration]int{time.Hour: 2, 50 * time.Second: 6} {
		fake, c := startApp(t, lifetime)
		for range 3 {
			_, err := c.SetStatus(t.Context(), "acme/api", Status{SHA: sha, State: fsm.Passed})
			must(t, err)
			_, _, err = c.CloneLogin(t.Context(), "acme/api")
			must(t, err)
		}
		if got := len(fake.InstallationTokens()); got != want {
			t.Errorf("lifetime %s: %d tokens, want %d", lifetime, got, want)
		}
	}
}

func TestAppInstalledAgain(t *testing.T) {
	fake, c := startApp(t, time.Hour)
	for range 2 {
		_, err := c.SetStatus(t.Context(), "acme/api", Status{SHA: sha, State: fsm.Passed})
		must(t, err)
		fake.ReinstallApp()
	}
}

func TestAppRenewsCloneLogin(t *testing.T) {
	fake, c := startApp(t, time.Hour)
	fake.Commit(t, "acme/api", "main", map[string]string{"README": "hello"})
	_, _, err := c.CloneLogin(t.Context(), "acme/api")
	must(t, err)

	fake.App.TokenLag = 1
	fake.ReinstallApp()
	must(t, c.(App).RenewCloneLogin(t.Context(), "acme/api"))

	if !canFetch(t, fake, c, "acme/api", "acme/api") {
		t.Error("the forge refuses the new token")
	}
}

func TestAppCloneTokenReadsOneRepository(t *testing.T) {
	fake, c := startApp(t, time.Hour)
	for project, want := range map[string]bool{"acme/api": true, "acme/web": false} {
		fake.Commit(t, project, "main", map[string]string{"README": "hello"})
		if got := canFetch(t, fake, c, "acme/api", project); got != want {
			t.Errorf("%s: fetched = %t", project, got)
		}
	}
}

func TestAppListsAllInstallations(t *testing.T) {
	fake, c := startApp(t, time.Hour)
	repos, err := c.Repositories(t.Context())
	if got := convert(repos, func(r Repository) string { return r.Path }); err != nil || !slices.Equal(got, fake.Projects) {
		t.Errorf("repositories = %q, %v", got, err)
	}
}

func TestAppCheckAccess(t *testing.T) {
	fake, c := startApp(t, time.Hour)
	fake.App.Permissions["statuses"] = "read"
	if got, err := c.CheckAccess(t.Context()); err != nil || !slices.Equal(got.Missing, []string{needStatuses}) {
		t.Errorf("access = %+v, %v", got, err)
	}
	if _, err := clientOf(t, fake, Config{AppID: 1, Secret: fake.App.Key()}).CheckAccess(t.Context()); StatusCode(err) != 401 {
		t.Errorf("wrong App ID: %v", err)
	}
	if _, err := New(Config{Kind: fsm.KindGitHub, APIURL: fake.URL, AppID: 1, Secret: "ghp_token"}); !errors.Is(err, ErrInvalidKey) {
		t.Errorf("a token as the key: %v", err)
	}
}
