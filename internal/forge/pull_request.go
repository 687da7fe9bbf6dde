package forge

// This file reads pull requests for catch-up. The APIs of GitHub and Gitea return the objects that their webhooks have,
// so it passes on their JSON, of which the libraries' types would drop a part.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	gitea "gitea.dev/sdk"
	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/internal/forge/activity"
)

const maxPullRequests = 1000

// PullRequest is an open pull request or merge request.
type PullRequest struct {
	Number int
	SHA    string // of its head; empty while the forge has none
	Base   string // the target branch
}

// PullRequestEvent is the webhook that a forge would send for the opening of a pull request, or for a push to it.
type PullRequestEvent struct {
	Type         string // the value of the event header
	Body         []byte
	Author       string // login
	CommitAuthor string // the name in the head commit
	Committer    string // likewise
}

// ErrNoPullRequestAccess is returned by OpenPullRequests for an installation without that permission.
var ErrNoPullRequestAccess = errors.New("the GitHub App may not read pull requests; add the permission " +
	"Pull requests (read) on the App's settings page, and accept it for the installation")

// newestPullRequests is allPages for at most maxPullRequests.
func newestPullRequests(list func(page int) (pulls []PullRequest, next int, err error)) ([]PullRequest, error) {
	read := 0
	return allPages(func(page int) ([]PullRequest, int, error) {
		pulls, next, err := list(page)
		read += len(pulls)
		if read >= maxPullRequests {
			next = 0
		}
		return pulls, next, err
	})
}

func (g *gitHubApp) OpenPullRequests(ctx context.Context, repo string) ([]PullRequest, error) {
	err := g.withInstallation(ctx, repo, func(in *installation, _, _ string) error {
		if in.permissions["pull_requests"] == "" {
			return ErrNoPullRequestAccess
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return g.gitHubRepos.OpenPullRequests(ctx, repo)
}

func (g gitHubRepos) OpenPullRequests(ctx context.Context, repo string) (all []PullRequest, err error) {
	err = g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		all, err = newestPullRequests(func(page int) ([]PullRequest, int, error) {
			pulls, resp, err := api.PullRequests.List(ctx, owner, name, &github.PullRequestListOptions{
				State: "open", ListOptions: github.ListOptions{Page: page, PerPage: pageSize},
			})
			if err != nil {
				return nil, 0, err
			}

			return convert(pulls, func(p *github.PullRequest) PullRequest {
				return PullRequest{p.GetNumber(), p.GetHead().GetSHA(), p.GetBase().GetRef()}
			}), resp.NextPage, nil
		})
		return err
	})
	return all, err
}

func (g *giteaClient) OpenPullRequests(ctx context.Context, repo string) ([]PullRequest, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}

	return newestPullRequests(func(page int) ([]PullRequest, int, error) {
		pulls, resp, err := g.api.PullRequests.ListRepoPullRequests(ctx, owner, name, gitea.ListPullRequestsOptions{
			State: gitea.StateOpen, ListOptions: gitea.ListOptions{Page: page, PageSize: pageSize},
		})
		if err != nil {
			return nil, 0, err
		}

		return convert(pulls, func(p *gitea.PullRequest) PullRequest {
			if p == nil || p.Head == nil || p.Base == nil {
				return PullRequest{}
			}
			return PullRequest{int(p.Index), p.Head.Sha, p.Base.Ref}
		}), resp.NextPage, nil
	})
}

func (g gitHubRepos) PullRequestEvent(
	ctx context.Context, repo string, number int, opened bool,
) (*PullRequestEvent, error) {
	return hubPullRequestEvent(number, opened, g.getter(ctx, repo))
}

func (g gitHubRepos) getter(ctx context.Context, repo string) getFunc {
	return func(path string) (body json.RawMessage, err error) {
		err = g.call(ctx, repo, func(api *github.Client, owner, name string) error {
			req, err := api.NewRequest(ctx, http.MethodGet, "repos/"+owner+"/"+name+path, nil)
			if err == nil {
				_, err = api.Do(req, &body)
			}
			return err
		})
		return body, err
	}
}

func (g *giteaClient) PullRequestEvent(
	ctx context.Context, repo string, number int, opened bool,
) (*PullRequestEvent, error) {
	return hubPullRequestEvent(number, opened, g.getter(ctx, repo))
}

func (g *giteaClient) getter(ctx context.Context, repo string) getFunc {
	return func(path string) (body json.RawMessage, err error) {
		if _, _, err := splitRepo(repo); err != nil {
			return nil, err
		}

		req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.transport.baseURL()+"/repos/"+repo+path, nil)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "token "+g.token)

		resp, err := g.transport.client().Do(req)
		if err != nil {
			return nil, err
		}
		defer func() { _ = resp.Body.Close() }()

		err = json.NewDecoder(resp.Body).Decode(&body)
		return body, err
	}
}

// getFunc returns the response for a path below that of a repository.
type getFunc func(path string) (json.RawMessage, error)

func (get getFunc) decode(path string, v any) error {
	text, err := get(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

type hubWebhook struct {
	Action      string          `json:"action"`
	Number      int             `json:"number"`
	PullRequest json.RawMessage `json:"pull_request"`
	Repository  json.RawMessage `json:"repository"`
	Sender      json.RawMessage `json:"sender,omitempty"`
}

// hubPullRequestEvent implements PullRequestEvent for GitHub, Gitea and Forgejo.
func hubPullRequestEvent(number int, opened bool, get getFunc) (*PullRequestEvent, error) {
	text, err := get(fmt.Sprintf("/pulls/%d", number))
	if err != nil {
		return nil, err
	}

	var pull struct {
		State string
		User  json.RawMessage
		Head  struct{ SHA string }
		Base  struct{ Repo json.RawMessage }
	}
	if err := json.Unmarshal(text, &pull); err != nil || pull.State != "open" {
		return nil, err
	}
	var user struct{ Login string }
	if err := json.Unmarshal(pull.User, &user); err != nil {
		return nil, err
	}

	event := &PullRequestEvent{Type: activity.PullRequest, Author: user.Login}
	if event.CommitAuthor, event.Committer, err = hubCommitNames(pull.Head.SHA, get); err != nil {
		return nil, err
	}

	hook := hubWebhook{Action: activity.Synchronize, Number: number, PullRequest: text, Repository: pull.Base.Repo}
	if opened {
		hook.Action = activity.Opened
		hook.Sender = pull.User
	}
	event.Body, err = json.Marshal(hook)
	return event, err
}

func hubCommitNames(sha string, get getFunc) (author, committer string, err error) {
	type users struct{ Author, Committer struct{ Name string } }
	var commit struct {
		users        // GitHub
		Commit users // Gitea
	}
	err = get.decode("/git/commits/"+url.PathEscape(sha), &commit)

	found := cmp.Or(commit.Commit, commit.users)
	return found.Author.Name, found.Committer.Name, err
}
