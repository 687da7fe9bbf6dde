package forge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// ErrOtherRepository is returned by CreateToken if the repository at a path has another ID than the request.
var ErrOtherRepository = errors.New("another repository now has that path; to accept it, run `narwhal repo set REPO --webhook`")

// TokenRequest describes the token of a job.
type TokenRequest struct {
	Repo string
	// RepoID is GitHub's ID of the repository, or 0. It may be from a webhook, so it only confirms Repo.
	RepoID int64
	// Permissions has "read" or "write" for each scope, with the names of workflows, such as "pull-requests".
	Permissions map[string]string
}

// Token is an installation token.
type Token struct {
	Value     string
	ExpiresAt time.Time
	// IsPublic is true if GitHub has said that anyone can read the repository.
	IsPublic bool
	// Permissions is the part of the request's that the installation has.
	Permissions map[string]string
}

func (g *gitHubApp) CreateToken(ctx context.Context, r TokenRequest) (token Token, err error) {
	err = g.requestToken(ctx, r.Repo, func(in *installation, owner, name string) error {
		// Without any permission in the request, the token would have all of the installation's.
		request, granted := map[string]string{"metadata": "read"}, make(map[string]string)
		for scope, level := range r.Permissions {
			key := strings.ReplaceAll(scope, "-", "_")
			if has := in.permissions[key]; has == "read" {
				request[key], granted[scope] = has, has
			} else if has != "" { // GitHub rejects the whole request if it asks for more than the installation has
				request[key], granted[scope] = level, level
			}
		}
		created, err := g.newToken(ctx, in, name, request)
		if err != nil {
			return err
		}
		g.awaitToken(ctx, created.GetToken(), owner, name)
		isOther := func(got *github.Repository) bool { return r.RepoID != 0 && got.GetID() != r.RepoID }
		if slices.ContainsFunc(created.Repositories, isOther) {
			return errors.Join(ErrOtherRepository, g.RevokeToken(ctx, created.GetToken()))
		}
		token = Token{Value: created.GetToken(), ExpiresAt: created.GetExpiresAt().UTC(), Permissions: granted}
		token.IsPublic = slices.ContainsFunc(created.Repositories, func(got *github.Repository) bool {
			return got.Private != nil && !got.GetPrivate()
		})
		return nil
	})
	return token, err
}

// newToken creates a token for one repository. The library's request has no field for some permissions.
func (g *gitHubApp) newToken(
	ctx context.Context, in *installation, name string, permissions map[string]string,
) (token *github.InstallationToken, err error) {
	body := struct {
		Repositories []string          `json:"repositories"`
		Permissions  map[string]string `json:"permissions"`
	}{[]string{name}, permissions}

	req, err := g.api.NewRequest(ctx, http.MethodPost, fmt.Sprintf("app/installations/%d/access_tokens", in.id), body)
	if err != nil {
		return nil, err
	}

	token = new(github.InstallationToken)
	_, err = g.api.Do(req, token)
	return token, err
}

// tokenDelay is a response to a request for a token that has asked for a wait.
type tokenDelay struct {
	response Error
	until    time.Time
}

// requestToken is withInstallation for an f that creates a token. Waiting jobs ask for one every few seconds, so it
// repeats a response that asks for a wait until that has ended.
func (g *gitHubApp) requestToken(
	ctx context.Context, repo string, f func(in *installation, owner, name string) error,
) error {
	g.mu.Lock()
	delay := g.delays[Owner(repo)]
	g.mu.Unlock()
	if wait := time.Until(delay.until); wait > 0 {
		delay.response.RetryAfter = wait
		return &delay.response
	}

	err := g.withInstallation(ctx, repo, f)
	if e, ok := errors.AsType[*Error](err); ok && e.RetryAfter > 0 && Outage(e) != nil {
		g.mu.Lock()
		g.delays[Owner(repo)] = tokenDelay{*e, time.Now().Add(e.RetryAfter)}
		g.mu.Unlock()
	}
	return err
}

// replicationDelays are the waits for a new token to reach all of GitHub's servers.
var replicationDelays = []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second}

// awaitToken waits briefly while GitHub refuses a new token. A job would otherwise fail with "repository not found", and
// the refusal of an early revocation would count as a success.
func (g *gitHubApp) awaitToken(ctx context.Context, token, owner, name string) {
	api, err := newGitHubAPI(g.transport, g.transport, github.WithAuthToken(token))
	if err != nil {
		return
	}
	for _, delay := range replicationDelays {
		if _, _, err := api.Repositories.Get(ctx, owner, name); !outdatesInstallation(err) || !backoff.Sleep(ctx, delay) {
			return
		}
	}
}

func (g *gitHubApp) RevokeToken(ctx context.Context, token string) error {
	api, err := newGitHubAPI(g.transport, g.transport, github.WithAuthToken(token))
	if err == nil {
		_, err = api.Apps.RevokeInstallationToken(ctx)
	}
	if StatusCode(err) == http.StatusUnauthorized { // it has expired, or the job has revoked it
		return nil
	}
	return err
}
