package forge

import (
	"errors"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
)

func TestAppTokenHasOnlyTheRequest(t *testing.T) {
	type levels = map[string]string
	for name, c := range map[string]struct{ request, want levels }{
		"nothing":            {nil, levels{"metadata": "read"}},
		"less than the App":  {levels{"pull-requests": "read"}, levels{"metadata": "read", "pull_requests": "read"}},
		"as much as the App": {levels{"pull-requests": "write"}, levels{"metadata": "read", "pull_requests": "write"}},
		"more than the App":  {levels{"contents": "write", "issues": "read"}, levels{"metadata": "read", "contents": "read"}},
	} {
		fake, client := startApp(t, time.Hour)
		fake.SetAppPermission("pull_requests", "write")
		_, err := client.(App).CreateToken(t.Context(), TokenRequest{Repo: "acme/api", Permissions: c.request})
		must(t, err)
		if got := fake.InstallationTokens()[0]; !maps.Equal(got.Permissions, c.want) || len(got.Repos) != 1 || got.Repos["acme/api"] == "" {
			t.Errorf("%s: permissions %v on %v, want %v on acme/api", name, got.Permissions, got.Repos, c.want)
		}
	}
}

func TestAppTokenAfterAPermissionIsRemoved(t *testing.T) {
	fake, client := startApp(t, time.Hour)
	request := TokenRequest{Repo: "acme/api", Permissions: map[string]string{"statuses": "write"}}
	for _, want := range []string{"write", ""} {
		token, err := client.(App).CreateToken(t.Context(), request)
		if err != nil || token.Permissions["statuses"] != want {
			t.Errorf("permissions %v, %v; want the level %q", token.Permissions, err, want)
		}
		fake.SetAppPermission("statuses", "")
	}
}

// The ID may be from a webhook, whose sender could name that of any repository.
func TestAppTokenNeedsThePathAndTheID(t *testing.T) {
	fake, client := startApp(t, time.Hour)
	token, err := client.(App).CreateToken(t.Context(), TokenRequest{Repo: "acme/api", RepoID: 2})
	if issued := fake.InstallationTokens()[0]; !errors.Is(err, ErrOtherRepository) || token.Value != "" || !issued.Revoked {
		t.Errorf("got %+v, %v; GitHub has issued %+v", token, err, issued)
	}
}

func TestTokenWorksUntilItIsRevoked(t *testing.T) {
	fake, client := startApp(t, time.Hour)
	fake.App.TokenLag = 1
	token, err := client.(App).CreateToken(t.Context(), TokenRequest{Repo: "acme/api", RepoID: 1})
	must(t, err)
	job := clientOf(t, fake, Config{Secret: token.Value})
	_, err = job.Repository(t.Context(), "acme/api")
	must(t, err)
	for range 2 {
		must(t, client.(App).RevokeToken(t.Context(), token.Value))
	}
	if _, err = job.Repository(t.Context(), "acme/api"); StatusCode(err) != http.StatusUnauthorized {
		t.Errorf("a revoked token: %v", err)
	}
}

func TestAppTokenCanHaveEveryScope(t *testing.T) {
	fake, client := startApp(t, time.Hour)
	request := TokenRequest{Repo: "acme/api", Permissions: make(map[string]string)}
	for _, scope := range credential.Scopes {
		request.Permissions[scope] = "read"
		fake.SetAppPermission(strings.ReplaceAll(scope, "-", "_"), "write")
	}

	token, err := client.(App).CreateToken(t.Context(), request)
	must(t, err)

	issued := fake.InstallationTokens()[0].Permissions
	if !maps.Equal(token.Permissions, request.Permissions) || len(issued) != len(credential.Scopes)+1 {
		t.Errorf("the token reports %v, and has %v", token.Permissions, issued)
	}
}
