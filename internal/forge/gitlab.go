package forge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	gitlab "gitlab.com/gitlab-org/api/client-go/v3"
	"golang.org/x/oauth2"
	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/fsm"
)

// gitLab is the Client for GitLab.
type gitLab struct {
	api   *gitlab.Client
	token string
}

func newGitLab(cfg Config, t *transport) (Client, error) {
	var auth gitlab.AuthSource = gitlab.AccessTokenAuthSource{Token: cfg.Secret}
	if cfg.OAuth {
		auth = gitlab.OAuthTokenSource{TokenSource: oauth2.StaticTokenSource(&oauth2.Token{AccessToken: cfg.Secret})}
	}
	api, err := gitlab.NewAuthSourceClient(auth, gitlab.WithBaseURL(t.baseURL()), gitlab.WithHTTPClient(t.client()),
		gitlab.WithoutRetries(), gitlab.WithCustomLimiter(rate.NewLimiter(rate.Inf, 0)))
	if err != nil {
		return nil, err
	}
	return &gitLab{api: api, token: cfg.Secret}, nil
}

// gitLabPages reads all pages of a list.
func gitLabPages[T any](list func(page gitlab.ListOptions) ([]T, *gitlab.Response, error)) ([]T, error) {
	return allPages(func(page int) ([]T, int, error) {
		items, resp, err := list(gitlab.ListOptions{Page: int64(page), PerPage: pageSize})
		if err != nil {
			return nil, 0, err
		}
		return items, int(resp.NextPage), nil
	})
}

func (g *gitLab) User(ctx context.Context) (User, error) {
	u, _, err := g.api.Users.CurrentUser(gitlab.WithContext(ctx))
	if err != nil || u == nil {
		return User{}, err
	}
	return User{ID: u.ID, Login: u.Username, Name: u.Name, Email: u.Email}, nil
}

func (g *gitLab) Organizations(ctx context.Context) ([]string, error) {
	groups, err := gitLabPages(func(page gitlab.ListOptions) ([]*gitlab.Group, *gitlab.Response, error) {
		// Without a minimum level, an administrator gets all groups.
		opts := &gitlab.ListGroupsOptions{ListOptions: page, MinAccessLevel: new(gitlab.GuestPermissions)}
		return g.api.Groups.ListGroups(opts, gitlab.WithContext(ctx))
	})
	return convert(groups, func(g *gitlab.Group) string { return g.FullPath }), err
}

// Repositories lists the projects once for each permission. A project's own "permissions" field omits the access
// that comes from a group that the project is shared with.
func (g *gitLab) Repositories(ctx context.Context) ([]Repository, error) {
	projects, err := g.projects(ctx, gitlab.ReporterPermissions, false)
	if err != nil {
		return nil, err
	}
	higher := make(map[int64]Permission)
	levels := map[Permission]gitlab.AccessLevelValue{Write: gitlab.DeveloperPermissions, Admin: gitlab.MaintainerPermissions}
	for _, permission := range []Permission{Write, Admin} {
		matching, err := g.projects(ctx, levels[permission], true)
		if err != nil {
			return nil, err
		}
		for _, p := range matching {
			higher[p.ID] = permission
		}
	}
	return convert(projects, func(p *gitlab.Project) Repository {
		repo := fromGitLab(p)
		repo.Permission = max(Read, higher[p.ID])
		return repo
	}), nil
}

func (g *gitLab) projects(ctx context.Context, atLeast gitlab.AccessLevelValue, simple bool) ([]*gitlab.Project, error) {
	return longList(func(page int) ([]*gitlab.Project, bool, error) {
		opts := &gitlab.ListProjectsOptions{
			ListOptions: gitlab.ListOptions{Page: int64(page), PerPage: pageSize}, MinAccessLevel: &atLeast, Simple: &simple,
		}
		projects, resp, err := g.api.Projects.ListProjects(opts, gitlab.WithContext(ctx))
		return projects, err == nil && int(resp.NextPage) > page, err
	})
}

func fromGitLab(p *gitlab.Project) Repository {
	return Repository{
		ID: p.ID, Path: p.PathWithNamespace, CloneURL: p.HTTPURLToRepo, DefaultBranch: p.DefaultBranch,
		Description: p.Description, Private: p.Visibility != gitlab.PublicVisibility, Archived: p.Archived,
		IsFork: p.ForkedFromProject != nil,
	}
}

func (g *gitLab) Repository(ctx context.Context, repo string) (Repository, error) {
	if !strings.Contains(repo, "/") { // GitLab would take a number as a project's ID
		return Repository{}, fmt.Errorf("%w %.100q: want GROUP/NAME", ErrInvalidPath, repo)
	}
	p, _, err := g.api.Projects.GetProject(repo, nil, gitlab.WithContext(ctx))
	if err != nil || p == nil {
		return Repository{}, err
	}
	return fromGitLab(p), nil
}

func (g *gitLab) CheckAccess(ctx context.Context) (Access, error) {
	var access Access
	token, _, err := g.api.PersonalAccessTokens.GetSinglePersonalAccessToken(gitlab.WithContext(ctx))
	switch code := StatusCode(err); {
	case code == http.StatusNotFound, code == http.StatusBadRequest, err == nil && token == nil:
		// GitLab is older than 15.5, or this is an OAuth token.
		access.Warnings = []string{"GitLab did not report the token's scopes; it needs the scope api"}
	case err != nil:
		return access, err
	case !slices.Contains(token.Scopes, "api"):
		return Access{Missing: []string{"scope api"}, ExpiresAt: gitLabExpiry(token)}, nil
	}
	access.ExpiresAt = gitLabExpiry(token)
	user, err := g.User(ctx)
	if err != nil {
		return access, err
	}
	access.Account = user.Login
	maintained, _, err := g.api.Projects.ListProjects(&gitlab.ListProjectsOptions{
		ListOptions: gitlab.ListOptions{PerPage: 1}, MinAccessLevel: new(gitlab.MaintainerPermissions), Simple: new(true),
	}, gitlab.WithContext(ctx))
	if err == nil && len(maintained) == 0 {
		access.Warnings = append(access.Warnings, user.Login+" is not a Maintainer of any project, so it cannot add webhooks")
	}
	return access, err
}

func (g *gitLab) TokenExpiry(ctx context.Context) (time.Time, error) {
	token, _, err := g.api.PersonalAccessTokens.GetSinglePersonalAccessToken(gitlab.WithContext(ctx))
	return gitLabExpiry(token), err
}

// gitLabExpiry returns the start of the token's day of expiry in UTC, from which GitLab rejects it. token may be nil.
func gitLabExpiry(token *gitlab.PersonalAccessToken) time.Time {
	if token == nil || token.ExpiresAt == nil {
		return time.Time{}
	}
	return time.Time(*token.ExpiresAt).UTC()
}

func (g *gitLab) SetStatus(ctx context.Context, repo string, s Status) (int, error) {
	opts := &gitlab.SetCommitStatusOptions{
		State: gitlab.BuildStateValue(states[fsm.KindGitLab][s.State]), Name: &s.Name,
		Description: &s.Description, TargetURL: &s.URL,
	}
	if s.Ref != "" {
		opts.Ref = &s.Ref
	}
	_, resp, err := g.api.Commits.SetCommitStatus(repo, s.SHA, opts, gitlab.WithContext(ctx))
	if resp == nil {
		return 0, err
	}
	return resp.StatusCode, nil
}

func (g *gitLab) Webhooks(ctx context.Context, repo string) ([]Webhook, error) {
	hooks, err := gitLabPages(func(page gitlab.ListOptions) ([]*gitlab.ProjectHook, *gitlab.Response, error) {
		return g.api.Projects.ListProjectHooks(repo, &gitlab.ListProjectHooksOptions{ListOptions: page}, gitlab.WithContext(ctx))
	})
	return convert(hooks, func(h *gitlab.ProjectHook) Webhook { return Webhook{h.ID, h.URL} }), err
}

func (g *gitLab) CreateWebhook(ctx context.Context, repo, url, secret string) (int64, error) {
	hook, _, err := g.api.Projects.AddProjectHook(repo, &gitlab.AddProjectHookOptions{
		Name: new("narwhal"), URL: &url, Token: &secret, EnableSSLVerification: new(true),
		PushEvents: new(true), TagPushEvents: new(true), MergeRequestsEvents: new(true),
		ReleasesEvents: new(true), IssuesEvents: new(true), NoteEvents: new(true),
	}, gitlab.WithContext(ctx))
	if err != nil || hook == nil {
		return 0, err
	}
	return hook.ID, nil
}

func (g *gitLab) DeleteWebhook(ctx context.Context, repo string, id int64) error {
	_, err := g.api.Projects.DeleteProjectHook(repo, id, gitlab.WithContext(ctx))
	return err
}

// CloneLogin uses the name that OAuth tokens require. GitLab ignores the name for other tokens.
func (g *gitLab) CloneLogin(context.Context, string) (user, password string, err error) {
	return "oauth2", g.token, nil
}
