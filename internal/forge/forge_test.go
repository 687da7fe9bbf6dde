package forge

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

const (
	botToken = "bot-token"
	sha      = "5f0c1d2e3b4a59687786a5b4c3d2e1f001122334"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forEachKind runs a test against a fake of each forge, with the projects acme/api and acme/web.
func forEachKind(t *testing.T, test func(t *testing.T, fake *forgetest.Forge)) {
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		t.Run(kind, func(t *testing.T) { test(t, startFake(t, kind)) })
	}
}

func startFake(t *testing.T, kind string) *forgetest.Forge {
	return (&forgetest.Forge{Kind: kind, Token: botToken, Projects: []string{"acme/api", "acme/web"}}).Start(t)
}

func clientOf(t *testing.T, fake *forgetest.Forge, cfg Config) Client {
	t.Helper()
	cfg.Kind, cfg.APIURL = fsm.TargetKind(fake.Kind), fake.URL+fake.Path()
	c, err := New(cfg)
	must(t, err)
	return c
}

func TestUserWithSeveralPages(t *testing.T) {
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		user := forgetest.User{ID: 7, Login: "otter", Name: "Otter", Token: "oauth", OAuth: true, Repos: map[string]string{}}
		for i := range 230 {
			project := fmt.Sprint("acme/service-", i)
			fake.Projects = append(fake.Projects, project)
			user.Repos[project] = []string{"read", "write", "admin"}[i%3]
			user.Orgs = append(user.Orgs, fmt.Sprint("org-", i))
		}
		fake.AddUser(user)
		c := clientOf(t, fake, Config{Secret: user.Token, OAuth: true})
		if got, err := c.User(t.Context()); err != nil || got != (User{ID: 7, Login: "otter", Name: "Otter"}) {
			t.Errorf("user = %+v, %v", got, err)
		}
		if got, err := c.Organizations(t.Context()); err != nil || !slices.Equal(got, user.Orgs) {
			t.Errorf("%d organizations, %v", len(got), err)
		}
		repos, err := c.Repositories(t.Context())
		if err != nil || len(repos) != len(user.Repos) {
			t.Fatalf("%d repositories, %v", len(repos), err)
		}
		for _, r := range repos {
			if r.Permission.String() != user.Repos[r.Path] || r.CloneURL != fake.CloneURL(r.Path) || !r.Private {
				t.Errorf("%+v, want permission %s", r, user.Repos[r.Path])
			}
		}
	})
}

func TestErrors(t *testing.T) {
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		if _, err := clientOf(t, fake, Config{Secret: "wrong"}).User(t.Context()); StatusCode(err) != 401 {
			t.Errorf("wrong token: %v", err)
		}
		c := clientOf(t, fake, Config{Secret: botToken})
		if _, err := c.Repository(t.Context(), "acme/none"); StatusCode(err) != 404 {
			t.Errorf("unknown repository: %v", err)
		}
		if _, err := c.Repository(t.Context(), "1"); !errors.Is(err, ErrInvalidPath) {
			t.Errorf("invalid path: %v", err)
		}
		fake.LimitRate(0, time.Now().Add(10*time.Minute))
		before := fake.Requests()
		_, err := c.Repositories(t.Context())
		if e, ok := errors.AsType[*Error](err); !ok || !e.RateLimited || e.RetryAfter < 9*time.Minute {
			t.Errorf("rate limit: %#v", e)
		}
		if n := fake.Requests() - before; n != 1 {
			t.Errorf("the library sent %d requests, want 1", n)
		}
	})
}

func TestTokenStaysAtTheForge(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("followed a redirect") }))
	defer other.Close()
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		fake.Override(func(w http.ResponseWriter) {
			w.Header().Set("Location", other.URL)
			http.Error(w, "moved with "+botToken, http.StatusTemporaryRedirect)
		})
		_, err := clientOf(t, fake, Config{Secret: botToken}).User(t.Context())
		if StatusCode(err) != http.StatusTemporaryRedirect || strings.Contains(err.Error(), botToken) {
			t.Errorf("error = %v", err)
		}
	})
}

func TestAPIAtAnotherPath(t *testing.T) {
	for kind, want := range map[fsm.TargetKind]string{
		fsm.KindGitHub: "/proxy/repos/acme/api/statuses/", fsm.KindGitea: "/proxy/repos/acme/api/statuses/",
		fsm.KindGitLab: "/proxy/projects/acme%2Fapi/statuses/",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.RequestURI != want+sha {
				t.Errorf("%s: request for %s", kind, r.RequestURI)
			}
		}))
		c, err := New(Config{Kind: kind, APIURL: server.URL + "/proxy/", Secret: botToken})
		must(t, err)
		if code, err := c.SetStatus(t.Context(), "acme/api", Status{SHA: sha, State: fsm.Passed}); code != 200 || err != nil {
			t.Errorf("%s: %d, %v", kind, code, err)
		}
		server.Close()
	}
}

func TestDetect(t *testing.T) {
	detect := func(address string) (Server, error) {
		web, err := url.Parse(address)
		must(t, err)
		return Detect(t.Context(), web, nil)
	}
	for product, fake := range map[string]*forgetest.Forge{
		"GitHub": {Kind: "github"}, "GitLab": {Kind: "gitlab"}, "Gitea": {Kind: "gitea"}, "Forgejo": {Kind: "gitea", Forgejo: true},
	} {
		got, err := detect(fake.Start(t).URL)
		if want := (Server{fsm.TargetKind(fake.Kind), product, fake.URL + fake.Path()}); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }))
	defer page.Close()
	if _, err := detect(page.URL); !errors.Is(err, ErrUnknownServer) {
		t.Errorf("a web server: %v", err)
	}
}

func TestCheckAccess(t *testing.T) {
	for _, test := range []struct {
		kind string
		user forgetest.User
		want []string
	}{
		{"github", forgetest.User{}, nil},
		{"github", forgetest.User{Scopes: []string{"repo:status"}}, []string{"scope repo"}},
		{"github", forgetest.User{Scopes: []string{}}, []string{"scope repo"}},
		{"github", forgetest.User{Permissions: forgetest.NewApp().Permissions}, nil},
		{"github", forgetest.User{Permissions: map[string]string{"statuses": "write", "repository_hooks": "read"}},
			[]string{needContents, needWebhooks}},
		{"gitlab", forgetest.User{}, nil},
		{"gitlab", forgetest.User{Scopes: []string{"read_api"}}, []string{"scope api"}},
		{"gitea", forgetest.User{}, nil},
		{"gitea", forgetest.User{Scopes: []string{"read:repository"}}, []string{"user (read)", "repository (read and write)"}},
	} {
		fake := startFake(t, test.kind)
		test.user.Token, test.user.Repos = "token", map[string]string{"acme/api": "admin"}
		fake.AddUser(test.user)
		got, err := clientOf(t, fake, Config{Secret: "token"}).CheckAccess(t.Context())
		if err != nil || !slices.Equal(got.Missing, test.want) || len(got.Warnings) > 0 {
			t.Errorf("%s %+v: %+v, %v; want %q", test.kind, test.user, got, err, test.want)
		}
		if hooks := fake.Hooks("acme/api"); len(hooks) > 0 {
			t.Errorf("the check created %+v", hooks)
		}
	}
}

// canFetch reports whether git can read a project with the client's credentials for loginFor.
func canFetch(t *testing.T, fake *forgetest.Forge, c Client, loginFor, project string) bool {
	t.Helper()
	user, password, err := c.CloneLogin(t.Context(), loginFor)
	must(t, err)
	remote, err := url.Parse(fake.CloneURL(project))
	must(t, err)
	remote.User = url.UserPassword(user, password)
	return exec.Command("git", "-c", "credential.helper=", "ls-remote", "--exit-code", remote.String()).Run() == nil
}

func TestCloneLogin(t *testing.T) {
	forEachKind(t, func(t *testing.T, fake *forgetest.Forge) {
		fake.Commit(t, "acme/api", "main", map[string]string{"README": "hello"})
		for token, want := range map[string]bool{botToken: true, "wrong": false} {
			if got := canFetch(t, fake, clientOf(t, fake, Config{Secret: token}), "acme/api", "acme/api"); got != want {
				t.Errorf("token %s: fetched = %t", token, got)
			}
		}
	})
}
