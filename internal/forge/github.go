package forge

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/fsm"
)

// gitHubGitUser is the user name for git. GitHub requires it for an App's tokens, and ignores it for others.
const gitHubGitUser = "x-access-token"

// gitHubRepos implements the methods of Client that concern one repository, for both tokens and Apps.
type gitHubRepos struct {
	// call runs f with a client that has access to the repository.
	call func(ctx context.Context, repo string, f gitHubCall) error
}

type gitHubCall func(api *github.Client, owner, name string) error

// gitHub is the Client for GitHub with a token.
type gitHub struct {
	gitHubRepos
	api   *github.Client
	token string

	rejectedAt atomic.Pointer[time.Time] // see rateLimits
}

func newGitHub(cfg Config, t *transport) (Client, error) {
	api, err := newGitHubAPI(t, t, github.WithAuthToken(cfg.Secret))
	if err != nil {
		return nil, err
	}
	call := func(_ context.Context, repo string, f gitHubCall) error {
		owner, name, err := splitRepo(repo)
		if err != nil {
			return err
		}
		return f(api, owner, name)
	}
	return &gitHub{gitHubRepos: gitHubRepos{call}, api: api, token: cfg.Secret}, nil
}

// newGitHubAPI returns a library client that sends its requests through via, which must end in t.
func newGitHubAPI(t *transport, via http.RoundTripper, opts ...github.ClientOptionsFunc) (*github.Client, error) {
	return github.NewClient(append(opts, github.WithTransport(via), github.WithTimeout(requestTimeout),
		github.WithURLs(new(t.baseURL()+"/"), nil), github.WithDisableRateLimitCheck())...)
}

// gitHubPages reads all pages of a list.
func gitHubPages[T any](list func(page *github.ListOptions) ([]T, *github.Response, error)) ([]T, error) {
	return allPages(func(page int) ([]T, int, error) {
		items, resp, err := list(&github.ListOptions{Page: page, PerPage: pageSize})
		if err != nil {
			return nil, 0, err
		}
		return items, resp.NextPage, nil
	})
}

func (g *gitHub) User(ctx context.Context) (User, error) {
	u, _, err := g.api.Users.Get(ctx, "")
	return User{ID: u.GetID(), Login: u.GetLogin(), Name: u.GetName(), Email: u.GetEmail()}, err
}

func (g *gitHub) Organizations(ctx context.Context) ([]string, error) {
	orgs, err := gitHubPages(func(page *github.ListOptions) ([]*github.Organization, *github.Response, error) {
		return g.api.Organizations.List(ctx, "", page)
	})
	return convert(orgs, (*github.Organization).GetLogin), err
}

func (g *gitHub) Repositories(ctx context.Context) ([]Repository, error) {
	repos, err := longList(func(page int) ([]*github.Repository, bool, error) {
		opts := &github.RepositoryListByAuthenticatedUserOptions{ListOptions: github.ListOptions{Page: page, PerPage: pageSize}}
		repos, resp, err := g.api.Repositories.ListByAuthenticatedUser(ctx, opts)
		return repos, err == nil && resp.NextPage > page, err
	})
	return convert(repos, func(r *github.Repository) Repository {
		repo, p := fromGitHub(r), r.GetPermissions()
		repo.Permission = permissionOf(p.GetAdmin(), p.GetPush(), p.GetPull())
		return repo
	}), err
}

func (g *gitHub) CloneLogin(context.Context, string) (user, password string, err error) {
	return gitHubGitUser, g.token, nil
}

func fromGitHub(r *github.Repository) Repository {
	return Repository{
		ID: r.GetID(), Path: r.GetFullName(), CloneURL: r.GetCloneURL(), DefaultBranch: r.GetDefaultBranch(),
		Description: r.GetDescription(), Private: r.GetPrivate(), Archived: r.GetArchived(),
	}
}

func (g gitHubRepos) Repository(ctx context.Context, repo string) (found Repository, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		r, _, err := api.Repositories.Get(ctx, owner, name)
		found = fromGitHub(r)
		return err
	})
	return found, err
}

func (g gitHubRepos) SetStatus(ctx context.Context, repo string, s Status) (code int, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		_, resp, err := api.Repositories.CreateStatus(ctx, owner, name, s.SHA, github.RepoStatus{
			State: new(states[fsm.KindGitHub][s.State]), Context: &s.Name, Description: &s.Description, TargetURL: &s.URL,
		})
		if resp == nil {
			return err
		}
		code = resp.StatusCode // the forge stored the status, even if its response cannot be decoded
		return nil
	})
	return code, err
}

func (g gitHubRepos) Webhooks(ctx context.Context, repo string) ([]Webhook, error) {
	var hooks []*github.Hook
	err := g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		hooks, err = gitHubPages(func(page *github.ListOptions) ([]*github.Hook, *github.Response, error) {
			return api.Repositories.ListHooks(ctx, owner, name, page)
		})
		return err
	})
	return convert(hooks, func(h *github.Hook) Webhook { return Webhook{h.GetID(), h.GetConfig().GetURL()} }), err
}

func (g gitHubRepos) CreateWebhook(ctx context.Context, repo, url, secret string) (id int64, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		request := &github.Hook{
			Active: new(true), Events: slices.Concat([]string{"push", "pull_request"}, activityEvents, []string{"merge_group"}),
			Config: &github.HookConfig{URL: &url, Secret: &secret, ContentType: new("json")},
		}
		hook, _, err := api.Repositories.CreateHook(ctx, owner, name, request)
		if StatusCode(err) == http.StatusUnprocessableEntity && strings.Contains(err.Error(), "merge_group") {
			request.Events = request.Events[:len(request.Events)-1] // an Enterprise Server without merge queues
			hook, _, err = api.Repositories.CreateHook(ctx, owner, name, request)
		}
		id = hook.GetID()
		return err
	})
	return id, err
}

func (g gitHubRepos) DeleteWebhook(ctx context.Context, repo string, id int64) error {
	return g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		_, err := api.Repositories.DeleteHook(ctx, owner, name, id)
		return err
	})
}
