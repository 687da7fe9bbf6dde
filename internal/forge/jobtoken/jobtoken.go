// Package jobtoken gets the tokens of jobs from a GitHub App, and revokes them. It runs on the leader.
//
// Invariants:
//
//   - A token has at most the permissions of fsm.State.JobGrant, for one repository.
//   - A token is in the replicated state before its job gets it, and stays there until it is revoked or has expired. So
//     any leader can revoke it, however its attempt ends. If its forge is removed, only the current leader can.
//
// Start reading at Issuer.Issue. revoke.go has the loop.
package jobtoken

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// renewalFraction is the part of its lifetime for which a token is given to new steps. GitHub's last an hour, so each
	// step starts with at least 50 minutes.
	renewalFraction = 6
	// A job waits for at most maxTries requests of requestTimeout.
	maxTries       = 3
	requestTimeout = 7 * time.Second
)

// ErrNotStored is returned if the leader could not store a new token. The next leader can issue another.
var ErrNotStored = errors.New("the token was not stored")

// Issuer issues and revokes the tokens of jobs.
type Issuer struct {
	Forges  *forge.Pool
	Watch   func() (*fsm.State, <-chan struct{})
	Propose func(context.Context, fsm.Command) (fsm.Result, error)
	// Seal and Open encrypt and decrypt a value for a repository and a name.
	Seal func(repo, name, value string) ([]byte, error)
	Open func(repo, name string, sealed []byte) (string, error)
	// RetryDelay is the first delay after a forge has failed.
	RetryDelay time.Duration
	Log        *slog.Logger
}

// Issue returns the token for the current attempt of a job. It reuses the attempt's latest one until that is due for
// renewal, so a job cannot use up the App's rate limit.
func (is *Issuer) Issue(ctx context.Context, s *fsm.State, b *fsm.Build, j *fsm.Job) (credential.Response, error) {
	g := s.JobGrant(b, j).ForgeToken
	if g == nil {
		return credential.Response{}, fmt.Errorf("the job may not have a token; see `narwhal why %s`", j.ID)
	}
	target, _ := s.NotificationTarget(g.Forge)
	server := target.Connection.WebURL
	attempt, _ := j.Current()
	for _, t := range slices.Backward(target.JobTokens) {
		if t.Attempt != j.Ref(attempt) || !time.Now().Before(t.RenewAt) {
			continue
		}
		if value, err := is.Open("", t.SealedFor(target), t.Sealed); err == nil {
			response := credential.Response{Value: value, Server: server, ExpiresAt: t.ExpiresAt, RenewIn: time.Until(t.RenewAt)}
			if s.Version() >= stateversion.SafeDefaults { // the first request was the node's, and this is the job's
				token := forge.Token{Permissions: parsePermissions(t.Permissions)}
				response.Permissions, response.Warning = describe(token, g, j.Spec.Credentials.ForgePermissions())
			}
			return response, nil
		}
	}
	app, err := is.app(s, target)
	if err != nil {
		return credential.Response{}, err
	}
	token, err := is.create(ctx, app, g)
	if err != nil {
		return credential.Response{}, fmt.Errorf("get a token for %s from GitHub: %w", g.Path, cmp.Or(forge.Outage(err), err))
	}
	if g.PublicOnly && !token.IsPublic {
		err = fmt.Errorf("%s is not public, so a build with the trust level fork gets no token", g.Path)
		return credential.Response{}, errors.Join(err, app.RevokeToken(ctx, token.Value))
	}

	response := credential.Response{
		Value: token.Value, Server: server, ExpiresAt: token.ExpiresAt, RenewIn: time.Until(token.ExpiresAt) / renewalFraction,
	}
	response.Permissions, response.Warning = describe(token, g, j.Spec.Credentials.ForgePermissions())
	if err := is.store(ctx, target, j.Ref(attempt), response); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		return credential.Response{}, errors.Join(fmt.Errorf("%w: %w", ErrNotStored, err), app.RevokeToken(ctx, token.Value))
	}
	return response, nil
}

func (is *Issuer) app(s *fsm.State, target *fsm.NotificationTarget) (forge.App, error) {
	client, err := is.Forges.Client(s.ForgeCredentials(target))
	if app, ok := client.(forge.App); ok || err != nil {
		return app, err
	}
	return nil, fmt.Errorf("%s is no longer connected through a GitHub App", target.Short())
}

// create asks GitHub for a token. It tries again after an outage, but not after a refusal or a rate limit.
func (is *Issuer) create(ctx context.Context, app forge.App, g *grant.ForgeToken) (forge.Token, error) {
	request := forge.TokenRequest{Repo: g.Path, RepoID: g.RepoID, Permissions: make(map[string]string)}
	for scope, level := range g.Permissions {
		request.Permissions[scope] = level.String()
	}
	for tries := 1; ; tries++ {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		token, err := app.CreateToken(limited, request)
		cancel()
		code := forge.StatusCode(err)
		outage := err != nil && code == 0 && !errors.Is(err, forge.ErrOtherRepository) || code >= http.StatusInternalServerError
		if !outage || tries == maxTries || !backoff.Sleep(ctx, is.RetryDelay*time.Duration(tries)) {
			return token, err
		}
	}
}

// describe returns the permissions of a token, and a warning if it lacks one that the job has asked for by name.
func describe(token forge.Token, g *grant.ForgeToken, asked credential.Permissions) (has credential.Permissions, warning string) {
	if g.HasRegistryToken {
		asked = asked.Without(credential.PackagesScope)
	}

	has = make(credential.Permissions)
	for scope, level := range token.Permissions {
		has[scope] = credential.ParseLevel(level)
	}
	named := maps.Clone(asked)
	delete(named, credential.AnyScope)
	if cut := named.Above(g.Permissions); len(cut) > 0 {
		return has, fmt.Sprintf("%s lacks %s: %s", credential.ForgeTokenName, cut, g.Cut)
	}

	delete(named, credential.ActionsScope) // narwhal serves its own runs
	if lacking := named.Above(has); len(lacking) > 0 {
		return has, fmt.Sprintf("%s lacks %s: the GitHub App does not have that permission; add it on the App's settings "+
			"page, and accept it for the installation", credential.ForgeTokenName, lacking)
	}
	return has, ""
}

func (is *Issuer) store(ctx context.Context, target *fsm.NotificationTarget, ref fsm.AttemptRef, r credential.Response) (err error) {
	now := time.Now().UTC()
	t := fsm.JobToken{Forge: target.Name, ID: rand.Text(), Attempt: ref, RenewAt: now.Add(r.RenewIn), ExpiresAt: r.ExpiresAt}
	t.Permissions = formatPermissions(r.Permissions)
	if t.Sealed, err = is.Seal("", t.SealedFor(target), r.Value); err == nil {
		_, err = is.Propose(ctx, fsm.Command{At: now, SetJobToken: &t})
	}
	return err
}

// formatPermissions returns the value of fsm.JobToken.Permissions.
func formatPermissions(p credential.Permissions) string {
	var entries []string
	for _, scope := range slices.Sorted(maps.Keys(p)) {
		entries = append(entries, scope+"="+p[scope].String())
	}
	return strings.Join(entries, " ")
}

func parsePermissions(text string) map[string]string {
	levels := make(map[string]string)
	for entry := range strings.FieldsSeq(text) {
		scope, level, _ := strings.Cut(entry, "=")
		levels[scope] = level
	}
	return levels
}
