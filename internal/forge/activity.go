package forge

// This file has the calls for releases, issues and comments: the access of their senders, and their webhook events.

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	gitea "gitea.dev/sdk"
	"github.com/google/go-github/v94/github"
	gitlab "gitlab.com/gitlab-org/api/client-go/v3"

	"github.com/codepr/narwhal/internal/forge/activity"
)

// activityEvents lists the webhook events of GitHub and Gitea that earlier releases did not subscribe to.
var activityEvents = []string{activity.Release, activity.Issues, activity.IssueComment}

// withActivities returns events and those of activityEvents that it lacks. ok is false if it lacks none.
func withActivities(events []string) (all []string, ok bool) {
	missing := slices.DeleteFunc(slices.Clone(activityEvents), func(e string) bool { return slices.Contains(events, e) })
	return slices.Concat(events, missing), len(missing) > 0 && !slices.Contains(events, "*")
}

// permissionNamed returns the Permission for the response of GitHub or Gitea. Both respond with 404 for an unknown user.
func permissionNamed(name string, err error) (Permission, error) {
	if StatusCode(err) == http.StatusNotFound {
		return NoAccess, nil
	}
	return permissionOf(name == "admin" || name == "owner", name == "write", name == "read"), err
}

func (g gitHubRepos) Permission(ctx context.Context, repo, login string) (Permission, error) {
	var level *github.RepositoryPermissionLevel
	err := g.call(ctx, repo, func(api *github.Client, owner, name string) (err error) {
		level, _, err = api.Repositories.GetPermissionLevel(ctx, owner, name, url.PathEscape(login))
		return err
	})
	return permissionNamed(level.GetPermission(), err)
}

func (g gitHubRepos) AddWebhookEvents(ctx context.Context, repo, url string) error {
	return g.call(ctx, repo, func(api *github.Client, owner, name string) error {
		hooks, err := gitHubPages(func(page *github.ListOptions) ([]*github.Hook, *github.Response, error) {
			return api.Repositories.ListHooks(ctx, owner, name, page)
		})
		for _, h := range hooks {
			if events, ok := withActivities(h.Events); ok && err == nil && h.GetConfig().GetURL() == url {
				// A request with a config would have to repeat the secret.
				_, _, err = api.Repositories.EditHook(ctx, owner, name, h.GetID(), &github.Hook{Events: events, Active: h.Active})
			}
		}
		return err
	})
}

func (g *giteaClient) Permission(ctx context.Context, repo, login string) (Permission, error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return NoAccess, err
	}
	result, _, err := g.api.Repositories.CollaboratorPermission(ctx, owner, name, login)
	if result == nil {
		return permissionNamed("", err)
	}
	return permissionNamed(string(result.Permission), err)
}

func (g *giteaClient) AddWebhookEvents(ctx context.Context, repo, url string) error {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return err
	}
	hooks, err := giteaPages(func(page gitea.ListOptions) ([]*gitea.Hook, *gitea.Response, error) {
		return g.api.Hooks.ListRepoHooks(ctx, owner, name, gitea.ListHooksOptions{ListOptions: page})
	})
	for _, h := range hooks {
		if events, ok := withActivities(h.Events); ok && err == nil && h.Config["url"] == url {
			// Gitea clears the last two fields if they are absent.
			_, err = g.api.Hooks.EditRepoHook(ctx, owner, name, h.ID, gitea.EditHookOption{
				Events: events, BranchFilter: &h.BranchFilter, AuthorizationHeader: &h.AuthorizationHeader,
			})
		}
	}
	return err
}

// Permission includes the access that comes from groups. GitLab's search also finds other users with similar names.
func (g *gitLab) Permission(ctx context.Context, repo, login string) (Permission, error) {
	members, err := gitLabPages(func(page gitlab.ListOptions) ([]*gitlab.ProjectMember, *gitlab.Response, error) {
		opts := &gitlab.ListProjectMembersOptions{ListOptions: page, Query: &login}
		return g.api.ProjectMembers.ListAllProjectMembers(repo, opts, gitlab.WithContext(ctx))
	})
	i := slices.IndexFunc(members, func(m *gitlab.ProjectMember) bool { return strings.EqualFold(m.Username, login) })
	if i < 0 {
		return NoAccess, err
	}
	level := members[i].AccessLevel
	return permissionOf(level >= gitlab.MaintainerPermissions, level >= gitlab.DeveloperPermissions,
		level >= gitlab.ReporterPermissions), nil
}

func (g *gitLab) AddWebhookEvents(ctx context.Context, repo, url string) error {
	hooks, err := gitLabPages(func(page gitlab.ListOptions) ([]*gitlab.ProjectHook, *gitlab.Response, error) {
		return g.api.Projects.ListProjectHooks(repo, &gitlab.ListProjectHooksOptions{ListOptions: page}, gitlab.WithContext(ctx))
	})
	for _, h := range hooks {
		if complete := h.ReleasesEvents && h.IssuesEvents && h.NoteEvents; !complete && err == nil && h.URL == url {
			_, _, err = g.api.Projects.EditProjectHook(repo, h.ID, &gitlab.EditProjectHookOptions{ // the URL is required
				URL: &url, ReleasesEvents: new(true), IssuesEvents: new(true), NoteEvents: new(true),
			}, gitlab.WithContext(ctx))
		}
	}
	return err
}
