package forge

// This file reads the data for sign-in: a person's teams, and the person's permissions on the repositories
// that the cluster builds.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	gitea "gitea.dev/sdk"
	"github.com/google/go-github/v94/github"
	gitlab "gitlab.com/gitlab-org/api/client-go/v3"
	"golang.org/x/sync/errgroup"
)

const (
	// fewLookups is the number of repositories up to which asking for each is always cheap.
	fewLookups = 20
	// maxLookups keeps six checks an hour well within the 5,000 requests that GitHub allows a user.
	maxLookups        = 500
	concurrentLookups = 8
	concurrentPages   = 16
	// listTimeout is how long the list of a user's repositories may take if lookups can replace it.
	listTimeout = 10 * time.Second
)

// Account is a person's account on a forge.
type Account struct {
	User
	Organizations []string // as from Client.Organizations
	Teams         []string // each as ORGANIZATION/TEAM; GitLab has none

	client accountClient
}

// accountClient is a Client whose credential belongs to a user.
type accountClient interface {
	Client
	teams(ctx context.Context) ([]string, error)
	// newLookup returns the lookup for one call of Account.Repositories.
	newLookup(ctx context.Context, a *Account) (lookup, error)
}

var _, _, _ accountClient = (*gitHub)(nil), (*gitLab)(nil), (*giteaClient)(nil)

// lookup returns one repository with the user's permission. It is safe for concurrent use.
type lookup func(ctx context.Context, path string) (Repository, error)

// ReadAccount returns the account that a token belongs to.
func ReadAccount(ctx context.Context, cfg Config) (*Account, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	client, ok := c.(accountClient)
	if !ok {
		return nil, errors.New("a GitHub App has no user account")
	}
	a := &Account{client: client}
	if a.User, err = client.User(ctx); err != nil {
		return nil, fmt.Errorf("get the user: %w", err)
	}
	if a.Organizations, err = client.Organizations(ctx); err != nil {
		return nil, fmt.Errorf("list the organisations: %w", err)
	}
	if a.Teams, err = client.teams(ctx); err != nil && !isHidden(err) {
		return nil, fmt.Errorf("list the teams: %w", err)
	}
	return a, nil
}

// isHidden reports whether err means that something has moved, does not exist, or is closed to the user. A GitHub
// organization that requires SAML or restricts OAuth apps responds with 403 to a token that is valid elsewhere.
func isHidden(err error) bool {
	code := StatusCode(err)
	return code/100 == 3 || code == http.StatusNotFound || code == http.StatusUnavailableForLegalReasons ||
		code == http.StatusForbidden && Denied(err) || errors.Is(err, ErrInvalidPath)
}

// Repositories returns the user's permissions on the repositories with the given paths. The result may have other
// repositories too. A permission that does not come from a membership, as on any public repository, does not count.
//
// It asks for each path, because the list of all of a user's repositories takes minutes in a large organization. With
// many paths it tries the list first, which is short for most users.
func (a *Account) Repositories(ctx context.Context, paths []string) ([]Repository, error) {
	switch {
	case len(paths) > maxLookups:
		return a.client.Repositories(ctx)
	case len(paths) > fewLookups:
		listCtx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		if repos, err := a.client.Repositories(listCtx); err == nil || listCtx.Err() == nil {
			return repos, err
		}
	}
	return a.lookUpEach(ctx, paths)
}

func (a *Account) lookUpEach(ctx context.Context, paths []string) ([]Repository, error) {
	find, err := a.client.newLookup(ctx, a)
	if err != nil {
		return nil, err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentLookups)
	repos := make([]Repository, len(paths))
	for i, path := range paths {
		group.Go(func() error {
			repo, err := find(ctx, path)
			if err == nil {
				repos[i] = repo
			} else if !isHidden(err) {
				return fmt.Errorf("get %s: %w", path, err)
			}
			return nil
		})
	}
	err = group.Wait()
	return slices.DeleteFunc(repos, func(r Repository) bool { return r.Permission == NoAccess }), err
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
}

// teams names each team by its slug. It adds the teams above each one, because their members include those of their
// child teams.
func (g *gitHub) teams(ctx context.Context) (names []string, err error) {
	teams, err := gitHubPages(func(page *github.ListOptions) ([]*github.Team, *github.Response, error) {
		return g.api.Teams.ListUserTeams(ctx, page)
	})
	if err != nil {
		return nil, err
	}
	for _, team := range teams {
		names = append(names, team.GetOrganization().GetLogin()+"/"+team.GetSlug())
	}
	for _, team := range teams {
		org := team.GetOrganization().GetLogin()
		for team.GetParent() != nil && !slices.Contains(names, org+"/"+team.Parent.GetSlug()) {
			slug := team.Parent.GetSlug()
			names = append(names, org+"/"+slug)
			if team, _, err = g.api.Teams.GetTeamBySlug(ctx, org, slug); err != nil && !isHidden(err) {
				return nil, err
			}
		}
	}
	return names, nil
}

// newLookup lists the user's collaborations if it meets a repository that others can read too. Only a user with write
// access may ask whether someone is a collaborator.
func (g *gitHub) newLookup(ctx context.Context, a *Account) (lookup, error) {
	collaborations := sync.OnceValues(func() ([]*github.Repository, error) {
		return gitHubPages(func(page *github.ListOptions) ([]*github.Repository, *github.Response, error) {
			opts := &github.RepositoryListByAuthenticatedUserOptions{Affiliation: "collaborator", ListOptions: *page}
			return g.api.Repositories.ListByAuthenticatedUser(ctx, opts)
		})
	})
	return func(ctx context.Context, path string) (Repository, error) {
		owner, name, err := splitRepo(path)
		if err != nil {
			return Repository{}, err
		}
		r, _, err := g.api.Repositories.Get(ctx, owner, name)
		if err != nil {
			return Repository{}, err
		}
		repo, p := fromGitHub(r), r.GetPermissions()
		repo.Permission = permissionOf(p.GetAdmin(), p.GetPush(), p.GetPull())
		isOpen := !repo.Private || r.GetVisibility() == "internal"
		if repo.Permission != Read || !isOpen || containsFold(a.Organizations, owner) {
			return repo, nil
		}
		own, err := collaborations()
		if !slices.ContainsFunc(own, func(r *github.Repository) bool { return r.GetID() == repo.ID }) {
			return Repository{}, err
		}
		return repo, nil
	}, nil
}

func (g *giteaClient) teams(ctx context.Context) (names []string, err error) {
	teams, err := giteaPages(func(page gitea.ListOptions) ([]*gitea.Team, *gitea.Response, error) {
		return g.api.Organizations.ListMyTeams(ctx, &gitea.ListTeamsOptions{ListOptions: page})
	})
	for _, team := range teams {
		if team.Organization != nil {
			names = append(names, team.Organization.Name+"/"+team.Name)
		}
	}
	return names, err
}

// newLookup reads the user again, because Gitea reports an admin of the whole forge as an admin of every repository.
func (g *giteaClient) newLookup(ctx context.Context, a *Account) (lookup, error) {
	user, _, err := g.api.Users.GetMyUserInfo(ctx)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, path string) (Repository, error) {
		owner, name, err := splitRepo(path)
		if err != nil {
			return Repository{}, err
		}
		r, _, err := g.api.Repositories.GetRepo(ctx, owner, name)
		if err != nil || r.Permissions == nil {
			return Repository{}, err
		}
		repo := fromGitea(r)
		repo.Permission = permissionOf(r.Permissions.Admin, r.Permissions.Push, r.Permissions.Pull)
		if user.IsAdmin || !repo.Private && repo.Permission == Read { // neither needs a membership
			if ok, err := g.isMember(ctx, a, r); !ok {
				return Repository{}, err
			}
		}
		return repo, nil
	}, nil
}

// isMember reports whether a repository that the user can see is in the list of the user's repositories.
func (g *giteaClient) isMember(ctx context.Context, a *Account, r *gitea.Repository) (bool, error) {
	owner, name, _ := strings.Cut(r.FullName, "/")
	inOrganization := containsFold(a.Organizations, owner)
	if strings.EqualFold(owner, a.Login) || inOrganization && r.Internal { // a public one in a private organization
		return true, nil
	}
	if inOrganization {
		teams, _, err := g.api.Repositories.GetRepoTeams(ctx, owner, name)
		if err != nil && !isHidden(err) {
			return false, err
		}
		if slices.ContainsFunc(teams, func(t *gitea.Team) bool { return containsFold(a.Teams, owner+"/"+t.Name) }) {
			return true, nil
		}
	}
	ok, _, err := g.api.Repositories.IsCollaborator(ctx, owner, name, a.Login)
	return ok, err
}

func (*gitLab) teams(context.Context) ([]string, error) { return nil, nil }

// newLookup asks for the user's membership. A project's own "permissions" field omits the access that comes from a
// group that the project is shared with.
func (g *gitLab) newLookup(_ context.Context, a *Account) (lookup, error) {
	return func(ctx context.Context, path string) (Repository, error) {
		repo, err := g.Repository(ctx, path)
		if err != nil {
			return Repository{}, err
		}
		member, _, err := g.api.ProjectMembers.GetInheritedProjectMember(repo.ID, a.ID, gitlab.WithContext(ctx))
		if err != nil || member == nil {
			return Repository{}, err
		}
		level := member.AccessLevel
		repo.Permission = permissionOf(
			level >= gitlab.MaintainerPermissions, level >= gitlab.DeveloperPermissions, level >= gitlab.ReporterPermissions)
		return repo, nil
	}, nil
}

// longList is allPages for a list that can take minutes. It asks for several pages at once, as soon as the list turns
// out to be long. more is false for the last page.
func longList[T any](list func(page int) (items []T, more bool, err error)) ([]T, error) {
	type result struct {
		items []T
		more  bool
		err   error
	}

	var all []T
	for first := 1; first <= maxPages; {
		results := make([]result, min(first, concurrentPages))
		var requests sync.WaitGroup
		for i := range results {
			r := &results[i]
			requests.Go(func() { r.items, r.more, r.err = list(first + i) })
		}
		requests.Wait()

		for _, r := range results {
			if r.err != nil {
				return nil, r.err
			}
			all = append(all, r.items...)
			if !r.more || len(r.items) == 0 {
				return all, nil
			}
		}
		first += len(results)
	}
	return nil, fmt.Errorf("the list has more than %d pages", maxPages)
}
