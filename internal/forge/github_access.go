package forge

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/go-github/v94/github"
)

// The repository permissions of fine-grained tokens and Apps, as GitHub's settings page names them.
const (
	needContents = "Contents (read)"
	needStatuses = "Commit statuses (read and write)"
	needWebhooks = "Webhooks (read and write)"
)

// maxProbedRepos is the number of repositories on which the permissions of a fine-grained token are tried.
const maxProbedRepos = 5

func (g *gitHub) CheckAccess(ctx context.Context) (Access, error) {
	user, resp, err := g.api.Users.Get(ctx, "")
	if err != nil {
		return Access{}, err
	}
	access := Access{Account: user.GetLogin(), ExpiresAt: resp.TokenExpiration.UTC()}
	header := resp.Header.Values("X-OAuth-Scopes")
	if len(header) == 0 || strings.HasPrefix(g.token, "github_pat_") {
		return g.probeFineGrained(ctx, access)
	}
	switch scopes := strings.Fields(strings.ReplaceAll(header[0], ",", " ")); {
	case slices.Contains(scopes, "repo"):
	case slices.Contains(scopes, "public_repo"):
		access.Warnings = append(access.Warnings, "the token lacks the scope repo, so only public repositories work")
	default:
		access.Missing = []string{"scope repo"}
	}
	return access, nil
}

// TokenExpiry reads the header GitHub-Authentication-Token-Expiration.
func (g *gitHub) TokenExpiry(ctx context.Context) (time.Time, error) {
	_, resp, err := g.api.Users.Get(ctx, "")
	if err != nil {
		return time.Time{}, err
	}
	return resp.TokenExpiration.UTC(), nil
}

// TokenExpiry returns zero, because an App's private key does not expire.
func (g *gitHubApp) TokenExpiry(context.Context) (time.Time, error) { return time.Time{}, nil }

// probeFineGrained tries the permissions of a fine-grained token, because GitHub has no API that lists them. Such a
// token also sees the public repositories that it was not granted, so only a private repository is conclusive.
func (g *gitHub) probeFineGrained(ctx context.Context, access Access) (Access, error) {
	repos, err := g.Repositories(ctx)
	if err != nil {
		return access, err
	}
	repos = slices.DeleteFunc(repos, func(r Repository) bool { return r.Permission < Admin || r.Archived })
	if i := slices.IndexFunc(repos, func(r Repository) bool { return r.Private }); i >= 0 {
		repos = repos[i : i+1]
	}
	for i, repo := range repos[:min(len(repos), maxProbedRepos)] {
		missing, err := g.probe(ctx, repo.Path)
		if err != nil || len(missing) == 0 {
			access.Missing = nil
			return access, err
		}
		if i == 0 || len(missing) < len(access.Missing) {
			access.Missing = missing
		}
	}
	switch {
	case len(repos) == 0:
		access.Warnings = append(access.Warnings, "the token's user is not an admin of any repository that the token "+
			"can see, so its permissions were not checked and it cannot add webhooks")
	case len(repos) > maxProbedRepos:
		access.Warnings = append(access.Warnings, "could not confirm these permissions: "+strings.Join(access.Missing, ", "))
		access.Missing = nil
	}
	return access, nil
}

// probe returns the permissions that the token lacks on a repository. Its two writes are invalid. GitHub checks the
// permission first, and responds with 403 instead of 422 if it is missing.
func (g *gitHub) probe(ctx context.Context, repo string) (missing []string, err error) {
	owner, name, err := splitRepo(repo)
	if err != nil {
		return nil, err
	}
	one := &github.CommitsListOptions{ListOptions: github.ListOptions{PerPage: 1}}
	_, _, contents := g.api.Repositories.ListCommits(ctx, owner, name, one)
	_, statuses := g.SetStatus(ctx, repo, probeStatus)
	_, webhooks := g.CreateWebhook(ctx, repo, "", "")
	for i, err := range []error{contents, statuses, webhooks} {
		switch code := StatusCode(err); {
		case code == http.StatusForbidden, code == http.StatusNotFound:
			missing = append(missing, []string{needContents, needStatuses, needWebhooks}[i])
		case err != nil && code != http.StatusUnprocessableEntity && code != http.StatusConflict: // 409: no commits
			return nil, err
		}
	}
	return missing, nil
}

// CheckAccess checks the App's permissions, and whether each installation has accepted them.
func (g *gitHubApp) CheckAccess(ctx context.Context) (Access, error) {
	app, _, err := g.api.Apps.Get(ctx, "")
	if err != nil {
		return Access{}, err
	}
	access := Access{Account: app.GetSlug(), Missing: missingOfApp(app.GetPermissions())}
	installations, err := g.installations(ctx)
	if err != nil || len(access.Missing) > 0 {
		return access, err
	}
	if len(installations) == 0 {
		access.Warnings = append(access.Warnings, "the App is not installed on any account; install it at "+app.GetHTMLURL())
	}
	for _, in := range installations {
		if missing := missingOfApp(in.GetPermissions()); len(missing) > 0 {
			access.Warnings = append(access.Warnings,
				in.GetAccount().GetLogin()+" has not accepted these permissions: "+strings.Join(missing, ", "))
		}
	}
	return access, nil
}

func missingOfApp(p *github.InstallationPermissions) (missing []string) {
	if p.GetContents() == "" {
		missing = append(missing, needContents)
	}
	if p.GetStatuses() != "write" {
		missing = append(missing, needStatuses)
	}
	if p.GetRepositoryHooks() != "write" {
		missing = append(missing, needWebhooks)
	}
	return missing
}
