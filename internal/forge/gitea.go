package forge

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	gitea "gitea.dev/sdk"

	"github.com/codepr/narwhal/fsm"
)

// giteaClient is the Client for Gitea and Forgejo.
type giteaClient struct {
	api       *gitea.Client
	transport *transport
	token     string
}

func newGitea(cfg Config, t *transport) Client {
	// The error is always nil, because these options cannot fail. The empty version turns off the library's version
	// request and its version checks, which do not apply to Forgejo's version numbers.
	api, _ := gitea.NewClient(t.origin(), gitea.SetHTTPClient(t.client()), gitea.SetToken(cfg.Secret),
		gitea.SetGiteaVersion(""))
	return &giteaClient{api: api, transport: t, token: cfg.Secret}
}

// giteaPages reads all pages of a list. Some lists have no Link header, only the total count.
func giteaPages[T any](list func(page gitea.ListOptions) ([]T, *gitea.Response, error)) ([]T, error) {
	read := 0
	return allPages(func(page int) ([]T, int, error) {
		items, resp, err := list(gitea.ListOptions{Page: page, PageSize: pageSize})
		if err != nil {
			return nil, 0, err
		}
		read += len(items)
		if total, _ := strconv.Atoi(resp.Header.Get("X-Total-Count")); read < total {
			return items, page + 1, nil
		}
		return items, resp.NextPage, nil
	})
}

func (g *giteaClient) User(ctx context.Context) (User, error) {
	u, _, err := g.api.Users.GetMyUserInfo(ctx)
	if err != nil {
		return User{}, err
	}
	return User{ID: u.ID, Login: u.UserName, Name: u.FullName, Email: u.Email}, nil
}

func (g *giteaClient) Organizations(ctx context.Context) ([]string, error) {
	orgs, err := giteaPages(func(page gitea.ListOptions) ([]*gitea.Organization, *gitea.Response, error) {
		return g.api.Organizations.ListMyOrgs(ctx, gitea.ListOrgsOptions{ListOptions: page})
	})
	return convert(orgs, func(o *gitea.Organization) string { return o.Name }), err
}

func (g *giteaClient) Repositories(ctx context.Context) ([]Repository, error) {
	repos, err := longList(func(page int) ([]*gitea.Repository, bool, error) {
		opts := gitea.ListReposOptions{ListOptions: gitea.ListOptions{Page: page, PageSize: pageSize}}
		repos, resp, err := g.api.Repositories.ListMyRepos(ctx, opts)
		if err != nil {
			return nil, false, err
		}

		total, _ := strconv.Atoi(resp.Header.Get("X-Total-Count")) // the server may limit the size of a page
		return repos, page*len(repos) < total || resp.NextPage > page, nil
	})
	return convert(repos, func(r *gitea.Repository) Repository {
		repo := fromGitea(r)
		if p := r.Permissions; p != nil {
			repo.Permission = permissionOf(p.Admin, p.Push, p.Pull)
		}
		return repo
	}), err
}

func fromGitea(r *gitea.Repository) Repository {
	return Repository{
		ID: r.ID, Path: r.FullName, CloneURL: r.CloneURL, DefaultBranch: r.DefaultBranch,
		Description: r.Description, Private: r.Private, Archived: r.Archived,
	}
}

func (g *giteaClient) Repository(ctx context.Context, repo string) (Repository, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return Repository{}, err
	}
	r, _, err := g.api.Repositories.GetRepo(ctx, owner, name)
	if err != nil {
		return Repository{}, err
	}
	return fromGitea(r), nil
}

// CheckAccess tries the scopes, because a token cannot read its own. Gitea checks a scope before it looks up the
// repository, so a write to one that cannot exist gets 403 without the scope, and 404 with it.
func (g *giteaClient) CheckAccess(ctx context.Context) (Access, error) {
	user, err := g.User(ctx)
	access := Access{Account: user.Login}
	if lacksScope(err) {
		access.Missing = append(access.Missing, "user (read)")
	} else if err != nil {
		return access, err
	}
	switch _, err = g.SetStatus(ctx, "-/-", probeStatus); {
	case lacksScope(err):
		access.Missing = append(access.Missing, "repository (read and write)")
	case StatusCode(err) != http.StatusNotFound:
		return access, err
	}
	return access, nil
}

// lacksScope reports whether a token's scopes caused err. Gitea also responds with 403 for an account that is disabled
// or must change its password.
func lacksScope(err error) bool {
	return StatusCode(err) == http.StatusForbidden && strings.Contains(err.Error(), "scope")
}

// TokenExpiry returns zero, because Gitea's access tokens do not expire.
func (g *giteaClient) TokenExpiry(context.Context) (time.Time, error) { return time.Time{}, nil }

func (g *giteaClient) SetStatus(ctx context.Context, repo string, s Status) (int, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return 0, err
	}
	_, resp, err := g.api.Repositories.CreateStatus(ctx, owner, name, s.SHA, gitea.CreateStatusOption{
		State: gitea.StatusState(states[fsm.KindGitea][s.State]), Context: s.Name,
		Description: s.Description, TargetURL: s.URL,
	})
	if StatusCode(err) == http.StatusInternalServerError { // also the response for a missing commit, without the cause
		_, _, lookup := g.api.Repositories.GetSingleCommit(ctx, owner, name, s.SHA)
		if StatusCode(lookup) == http.StatusNotFound {
			return 0, &Error{Code: http.StatusNotFound, Message: "the repository has no commit " + s.SHA}
		}
	}
	if resp == nil {
		return 0, err
	}
	return resp.StatusCode, nil
}

func (g *giteaClient) Webhooks(ctx context.Context, repo string) ([]Webhook, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}
	hooks, err := giteaPages(func(page gitea.ListOptions) ([]*gitea.Hook, *gitea.Response, error) {
		return g.api.Hooks.ListRepoHooks(ctx, owner, name, gitea.ListHooksOptions{ListOptions: page})
	})
	return convert(hooks, func(h *gitea.Hook) Webhook { return Webhook{h.ID, h.Config["url"]} }), err
}

func (g *giteaClient) CreateWebhook(ctx context.Context, repo, url, secret string) (int64, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return 0, err
	}
	hook, _, err := g.api.Hooks.CreateRepoHook(ctx, owner, name, gitea.CreateHookOption{
		Type: gitea.HookTypeGitea, Active: true,
		Config: map[string]string{"url": url, "content_type": "json", "secret": secret},
		// "pull_request" selects all pull request events, including pushes. Narrower names vary between versions.
		Events: append([]string{"push", "delete", "pull_request"}, activityEvents...),
	})
	if err != nil {
		return 0, err
	}
	return hook.ID, nil
}

func (g *giteaClient) DeleteWebhook(ctx context.Context, repo string, id int64) error {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return err
	}
	_, err = g.api.Hooks.DeleteRepoHook(ctx, owner, name, id)
	return err
}

// CloneLogin returns the token as the password. Gitea then ignores the user name.
func (g *giteaClient) CloneLogin(context.Context, string) (user, password string, err error) {
	return "oauth2", g.token, nil
}
