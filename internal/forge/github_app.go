package forge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/bradleyfalzon/ghinstallation/v2"
	"github.com/google/go-github/v94/github"
)

// minCloneValidity is how long the token that CloneLogin returns remains valid at least. Git sends it with each of
// its requests, so it has to outlast a slow fetch. GitHub issues tokens for an hour.
const minCloneValidity = 30 * time.Minute

// installationLifetime is how long a change of an installation's permissions can go unnoticed.
const installationLifetime = time.Minute

// ErrInvalidKey is returned by New if a GitHub App's private key cannot be parsed.
var ErrInvalidKey = errors.New("not an RSA private key in PEM format; use the .pem file from the App's settings page")

// gitHubApp is the Client for a GitHub App. It signs in to each installation with tokens that expire.
type gitHubApp struct {
	gitHubRepos
	cfg       Config
	transport *transport
	api       *github.Client // authenticated as the App itself

	mu      sync.Mutex
	byOwner map[string]*installation
	clones  map[string]*github.InstallationToken // by repository
	delays  map[string]tokenDelay                // by Owner
}

var _ App = (*gitHubApp)(nil)

// installation is the App's installation on one account. Its client renews its token before that expires. It is
// immutable.
type installation struct {
	id          int64
	api         *github.Client
	permissions map[string]string // by the names of GitHub's API
	readAt      time.Time
}

func newGitHubApp(cfg Config, t *transport) (Client, error) {
	signer, err := ghinstallation.NewAppsTransport(t, cfg.AppID, []byte(cfg.Secret))
	if err != nil {
		return nil, ErrInvalidKey
	}
	g := &gitHubApp{
		cfg: cfg, transport: t, delays: make(map[string]tokenDelay),
		byOwner: make(map[string]*installation), clones: make(map[string]*github.InstallationToken),
	}
	g.call = func(ctx context.Context, repo string, f gitHubCall) error {
		return g.withInstallation(ctx, repo, func(in *installation, owner, name string) error { return f(in.api, owner, name) })
	}
	g.api, err = newGitHubAPI(t, signer)
	return g, err
}

// withInstallation calls f with the installation that covers a repository. A cached installation is invalid if its
// token was revoked, its permissions were changed or the App was installed again. Then f is called once more with a
// new one.
func (g *gitHubApp) withInstallation(ctx context.Context, repo string, f func(in *installation, owner, name string) error) error {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return err
	}
	g.mu.Lock()
	in := g.byOwner[strings.ToLower(owner)]
	g.mu.Unlock()
	if in != nil && time.Since(in.readAt) >= installationLifetime {
		if in, err = g.findInstallation(ctx, owner, name, in); err != nil {
			return err
		}
	}
	if in != nil {
		if err := f(in, owner, name); !outdatesInstallation(err) {
			return err
		}
	}
	if in, err = g.findInstallation(ctx, owner, name, nil); err != nil {
		return err
	}
	return f(in, owner, name)
}

// outdatesInstallation reports whether a change of the installation may have caused err.
func outdatesInstallation(err error) bool {
	code := StatusCode(err)
	return code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusNotFound ||
		code == http.StatusUnprocessableEntity && strings.Contains(err.Error(), "permissions requested")
}

// findInstallation reads and caches the installation that covers a repository. If that is the same as old, which may
// be nil, it keeps old's token.
func (g *gitHubApp) findInstallation(ctx context.Context, owner, name string, old *installation) (*installation, error) {
	found, err := g.readInstallation(ctx, owner, name)
	if err != nil {
		return nil, fmt.Errorf("find the App's installation for %s/%s: %w", owner, name, err)
	}
	api, err := g.signIn(found.ID)
	if err != nil {
		return nil, err
	}

	in := &installation{id: found.ID, api: api, permissions: found.Permissions, readAt: time.Now()}
	if old != nil && old.id == in.id && maps.Equal(old.permissions, in.permissions) {
		in.api = old.api
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.byOwner[strings.ToLower(found.Account.Login)] = in // not owner, if the repository was transferred
	return in, nil
}

// installationRecord replaces the library's type, which drops the permissions that it does not know.
type installationRecord struct {
	ID          int64
	Account     struct{ Login string }
	Permissions map[string]string
}

func (g *gitHubApp) readInstallation(ctx context.Context, owner, name string) (found installationRecord, err error) {
	req, err := g.api.NewRequest(ctx, http.MethodGet, "repos/"+owner+"/"+name+"/installation", nil)
	if err == nil {
		_, err = g.api.Do(req, &found)
	}
	return found, err
}

// signIn returns a client that is authenticated as an installation.
func (g *gitHubApp) signIn(id int64) (*github.Client, error) {
	tokens, err := ghinstallation.New(g.transport, g.cfg.AppID, id, []byte(g.cfg.Secret))
	if err != nil {
		return nil, err
	}

	tokens.BaseURL = g.transport.baseURL()
	return newGitHubAPI(g.transport, tokens)
}

// installations returns the installations that are not suspended.
func (g *gitHubApp) installations(ctx context.Context) ([]*github.Installation, error) {
	all, err := gitHubPages(func(page *github.ListOptions) ([]*github.Installation, *github.Response, error) {
		return g.api.Apps.ListInstallations(ctx, page)
	})
	return slices.DeleteFunc(all, func(in *github.Installation) bool { return in.SuspendedAt != nil }), err
}

func (g *gitHubApp) User(ctx context.Context) (User, error) {
	app, _, err := g.api.Apps.Get(ctx, "")
	return User{ID: app.GetID(), Login: app.GetSlug(), Name: app.GetName()}, err
}

func (g *gitHubApp) Organizations(ctx context.Context) ([]string, error) {
	all, err := g.installations(ctx)
	return convert(all, func(in *github.Installation) string { return in.GetAccount().GetLogin() }), err
}

func (g *gitHubApp) Repositories(ctx context.Context) ([]Repository, error) {
	installations, err := g.installations(ctx)
	if err != nil {
		return nil, err
	}
	var all []Repository
	for _, found := range installations {
		api, err := g.signIn(found.GetID())
		if err != nil {
			return nil, err
		}
		repos, err := gitHubPages(func(page *github.ListOptions) ([]*github.Repository, *github.Response, error) {
			list, resp, err := api.Apps.ListRepos(ctx, page)
			return list.GetRepositories(), resp, err
		})
		if err != nil {
			return nil, err
		}
		p := found.GetPermissions()
		for _, repo := range convert(repos, fromGitHub) {
			repo.Permission = permissionOf(p.GetRepositoryHooks() == "write", p.GetStatuses() == "write", true)
			all = append(all, repo)
		}
	}
	return all, nil
}

func (g *gitHubApp) CloneLogin(ctx context.Context, repo string) (user, password string, err error) {
	g.mu.Lock()
	token := g.clones[repo]
	g.mu.Unlock()
	if time.Until(token.GetExpiresAt().Time) > minCloneValidity {
		return gitHubGitUser, token.GetToken(), nil
	}
	err = g.requestToken(ctx, repo, func(in *installation, _, name string) (err error) {
		token, err = g.newToken(ctx, in, name, map[string]string{"contents": "read"})
		return err
	})
	if err != nil {
		return "", "", err
	}
	g.mu.Lock()
	g.clones[repo] = token
	g.mu.Unlock()
	return gitHubGitUser, token.GetToken(), nil
}

func (g *gitHubApp) RenewCloneLogin(ctx context.Context, repo string) error {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return err
	}

	g.mu.Lock()
	delete(g.clones, repo)
	g.mu.Unlock()

	_, token, err := g.CloneLogin(ctx, repo)
	if err == nil {
		g.awaitToken(ctx, token, owner, name)
	}
	return err
}
