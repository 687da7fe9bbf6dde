package forge

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// readAccount returns the account of u at a forge that handler serves in memory.
func readAccount(t *testing.T, f *forgetest.Forge, u forgetest.User, handler http.Handler) *Account {
	t.Helper()
	u.ID, u.Login, u.Token, u.OAuth = 7, "alice", "token", true
	f.AddUser(u)
	account, err := ReadAccount(t.Context(), Config{
		Kind: fsm.TargetKind(f.Kind), APIURL: "http://forge.test" + f.Path(), Secret: u.Token, OAuth: true,
		Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			return w.Result(), r.Context().Err()
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return account
}

// permissionsOn returns PATH=PERMISSION for each of paths on which the account has one, within the time of a sign-in.
func permissionsOn(t *testing.T, a *Account, paths []string) (got []string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
	defer cancel()
	repos, err := a.Repositories(ctx, paths)
	for _, r := range repos {
		if slices.Contains(paths, r.Path) {
			got = append(got, r.Path+"="+r.Permission.String())
		}
	}
	return got, err
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

var accountKinds = []string{"github", "gitlab", "gitea"}

func TestTeamsAreReadCompletely(t *testing.T) {
	for _, kind := range []string{"github", "gitea"} {
		f, want := &forgetest.Forge{Kind: kind}, numbered("acme/team", 130)
		if got := readAccount(t, f, forgetest.User{Teams: want}, f).Teams; !slices.Equal(got, want) {
			t.Errorf("%s: got %d teams, want %d", kind, len(got), len(want))
		}
	}
}

func TestGitHubTeamsIncludeTheirAncestors(t *testing.T) {
	f := &forgetest.Forge{Kind: "github"}
	got := readAccount(t, f, forgetest.User{Teams: []string{"acme/All/Eng/Site Ops", "acme/All/Eng/Web", "other/Eng"}}, f).Teams
	if want := []string{"acme/site-ops", "acme/web", "other/eng", "acme/eng", "acme/all"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyMembershipsGivePermissions(t *testing.T) {
	public := []string{"other/open", "other/invited", "other/written", "acme/open"}
	for _, kind := range accountKinds {
		f := &forgetest.Forge{Kind: kind, Public: public, Projects: append([]string{"acme/api", "acme/vault"}, public...)}
		account := readAccount(t, f, forgetest.User{Orgs: []string{"Acme"}, Repos: map[string]string{
			"acme/api": "admin", "other/invited": "read", "other/written": "write",
		}}, f)
		want := []string{"acme/api=admin", "other/invited=read", "other/written=write"}
		if kind == "github" { // it does not say whether the permission comes from the organization
			want = append(want, "acme/open=read")
		}
		got, err := permissionsOn(t, account, append([]string{"acme/deleted", "invalid"}, f.Projects...))
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", kind, got, err, want)
		}
	}
}

func TestGiteaAdminHasOnlyTheRepositoriesOfItsTeams(t *testing.T) {
	projects := []string{"acme/api", "acme/web", "other/api", "alice/own"}
	f, user := &forgetest.Forge{Kind: "gitea", Projects: projects}, forgetest.User{
		Orgs: []string{"acme"}, Teams: []string{"acme/Ops"}, Repos: make(map[string]string),
	}
	for _, project := range projects {
		user.Repos[project] = "admin"
	}
	mux := http.NewServeMux()
	mux.Handle("/", f)
	mux.Handle("/api/v1/repos/{owner}/{name}/collaborators/alice", http.NotFoundHandler())
	for path, body := range map[string]string{
		"/user":                 `{"id": 7, "login": "alice", "is_admin": true}`,
		"/repos/acme/api/teams": `[{"name": "Owners"}, {"name": "Ops"}]`,
		"/repos/acme/web/teams": `[{"name": "Owners"}]`,
	} {
		mux.HandleFunc("/api/v1"+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
	}
	got, err := permissionsOn(t, readAccount(t, f, user, mux), projects)
	if want := []string{"acme/api=admin", "alice/own=admin"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestFailedLookup(t *testing.T) {
	for name, test := range map[string]struct {
		status int
		body   string
		fails  bool
	}{
		"SAML":            {403, `{"message": "Resource protected by organization SAML enforcement."}`, false},
		"blocked":         {451, `{"message": "Repository access blocked"}`, false},
		"rate limit":      {403, `{"message": "API rate limit exceeded"}`, true},
		"page of a proxy": {403, `<html>Forbidden</html>`, true},
		"revoked":         {401, `{"message": "Bad credentials"}`, true},
		"outage":          {502, ``, true},
	} {
		f := &forgetest.Forge{Kind: "github", Projects: []string{"acme/api", "other/web"}}
		user := forgetest.User{Repos: map[string]string{"acme/api": "write", "other/web": "write"}}
		account := readAccount(t, f, user, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/other/web") {
				http.Error(w, test.body, test.status)
				return
			}
			f.ServeHTTP(w, r)
		}))
		got, err := permissionsOn(t, account, f.Projects)
		if (err != nil) != test.fails || err == nil && !slices.Equal(got, []string{"acme/api=write"}) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

// A page of the list takes three seconds of virtual time, so the list of a large organization takes a minute or more.
func TestPermissionsInLargeOrganization(t *testing.T) {
	for name, test := range map[string]struct{ visible, built, maxRequests int }{
		"few built":      {2000, 3, 7},
		"many built":     {2000, fewLookups + 1, 2*(fewLookups+1) + 1 + 2 + 4 + 8},
		"both are many":  {1501, maxLookups + 1, 3 * 31},
		"short list":     {5, maxLookups, 3},
		"too many built": {5, maxLookups + 1, 3},
	} {
		for _, kind := range accountKinds {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := &forgetest.Forge{Kind: kind, Projects: numbered("acme/r", test.visible)}
					user := forgetest.User{Repos: make(map[string]string)}
					for _, project := range f.Projects {
						user.Repos[project] = "write"
					}
					account := readAccount(t, f, user, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						if strings.HasSuffix(r.URL.Path, "/user/repos") || strings.HasSuffix(r.URL.Path, "/projects") {
							<-time.After(3 * time.Second)
						}
						f.ServeHTTP(w, r)
					}))
					before := f.Requests()
					got, err := permissionsOn(t, account, numbered("acme/r", test.built))
					if err != nil || len(got) != min(test.visible, test.built) || got[0] != "acme/r0=write" {
						t.Errorf("got %q, %v", got, err)
					}
					if n := f.Requests() - before; n > test.maxRequests {
						t.Errorf("%d requests, want at most %d", n, test.maxRequests)
					}
				})
			})
		}
	}
}
