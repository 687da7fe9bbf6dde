package forge

// This file reads merge requests for catch-up. GitLab's webhooks have other names than its API.

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	gitlab "gitlab.com/gitlab-org/api/client-go/v3"

	"github.com/codepr/narwhal/internal/forge/activity"
)

func (g *gitLab) OpenPullRequests(ctx context.Context, repo string) ([]PullRequest, error) {
	return newestPullRequests(func(page int) ([]PullRequest, int, error) {
		merges, resp, err := g.api.MergeRequests.ListProjectMergeRequests(repo, &gitlab.ListProjectMergeRequestsOptions{
			State: new("opened"), ListOptions: gitlab.ListOptions{Page: int64(page), PerPage: pageSize},
		}, gitlab.WithContext(ctx))
		if err != nil {
			return nil, 0, err
		}

		return convert(merges, func(m *gitlab.BasicMergeRequest) PullRequest {
			if m == nil {
				return PullRequest{}
			}
			return PullRequest{int(m.IID), m.SHA, m.TargetBranch}
		}), int(resp.NextPage), nil
	})
}

type gitLabWebhook struct {
	Kind    string           `json:"object_kind"`
	User    gitlab.BasicUser `json:"user"`
	Project *gitLabProject   `json:"project"`
	Labels  []gitLabLabel    `json:"labels"`
	Merge   gitLabMerge      `json:"object_attributes"`
}

type gitLabLabel struct {
	Title string `json:"title"`
}

type gitLabProject struct {
	ID            int64  `json:"id"`
	Path          string `json:"path_with_namespace"`
	CloneURL      string `json:"git_http_url"`
	DefaultBranch string `json:"default_branch"`
}

type gitLabMerge struct {
	gitlab.BasicMergeRequest
	Action     string         `json:"action"`
	AuthorID   int64          `json:"author_id"`
	URL        string         `json:"url"`
	Source     *gitLabProject `json:"source"`
	LastCommit struct {
		ID     string `json:"id"`
		Author struct {
			Name string `json:"name"`
		} `json:"author"`
	} `json:"last_commit"`
}

func (g *gitLab) PullRequestEvent(ctx context.Context, repo string, number int, opened bool) (*PullRequestEvent, error) {
	m, _, err := g.api.MergeRequests.GetMergeRequest(repo, int64(number), nil, gitlab.WithContext(ctx))
	if err != nil || m == nil || m.State != "opened" {
		return nil, err
	}
	commit, _, err := g.api.Commits.GetCommit(repo, m.SHA, nil, gitlab.WithContext(ctx))
	if err != nil || commit == nil {
		return nil, err
	}

	hook := gitLabWebhook{
		Kind: "merge_request", User: *cmp.Or(m.Author, &gitlab.BasicUser{}),
		Labels: convert(m.Labels, func(name string) gitLabLabel { return gitLabLabel{name} }),
	}
	// A webhook marks a push by the previous head, which the API does not have. The parser accepts GitHub's action.
	hook.Merge = gitLabMerge{
		BasicMergeRequest: m.BasicMergeRequest, Action: activity.Synchronize, AuthorID: hook.User.ID, URL: m.WebURL,
	}
	if opened {
		hook.Merge.Action = "open"
	}
	hook.Merge.LastCommit.ID = m.SHA
	hook.Merge.LastCommit.Author.Name = commit.AuthorName

	if hook.Project, err = g.webhookProject(ctx, m.TargetProjectID); err != nil {
		return nil, err
	}
	hook.Merge.Source = hook.Project
	if m.SourceProjectID != m.TargetProjectID {
		hook.Merge.Source, err = g.webhookProject(ctx, m.SourceProjectID)
		if err != nil && StatusCode(err) != http.StatusNotFound { // a fork can be private or deleted
			return nil, err
		}
	}

	event := &PullRequestEvent{
		Type: "Merge Request Hook", Author: hook.User.Username,
		CommitAuthor: commit.AuthorName, Committer: commit.CommitterName,
	}
	event.Body, err = json.Marshal(hook)
	return event, err
}

func (g *gitLab) webhookProject(ctx context.Context, id int64) (*gitLabProject, error) {
	p, _, err := g.api.Projects.GetProject(id, nil, gitlab.WithContext(ctx))
	if err != nil || p == nil {
		return nil, err
	}
	return &gitLabProject{p.ID, p.PathWithNamespace, p.HTTPURLToRepo, p.DefaultBranch}, nil
}
