package worker

import (
	"context"
	"fmt"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/forge/source"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// WithAccess returns a context with which w.Mirrors uses a repository's credentials to fetch c. access may be nil.
func (w *Worker) WithAccess(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) context.Context {
	if access == nil {
		return ctx
	}
	noSubmodules := access.NoSubmodules || link.Work{Commit: c}.FromFork() // an older leader sends only the latter
	plain := checkout.Access{URL: c.CloneURL, HostKeys: access.HostKeys, Submodules: !noSubmodules}
	open := func(name string, sealed []byte) string {
		if len(sealed) == 0 {
			return ""
		}
		value, err := w.unseal(access.Repo, fsm.SealedSetting(name), sealed)
		if err != nil {
			plain.Err = fmt.Errorf("%s of %s: %w", name, access.Repo, err)
		}
		return value
	}
	plain.Credentials = open(settings.CloneCredentials, access.Credentials)
	plain.Key = open(settings.DeployKey, access.DeployKey)
	switch {
	case access.Forge != nil && w.forgeLogin != nil:
		plain.Forge = loginFunc(func(ctx context.Context) (string, error) { return w.forgeLogin(ctx, c.CloneURL) })
	case access.Forge != nil:
		plain.Forge = forgeLogin{w.forges, access}
	}
	return checkout.WithAccess(ctx, plain)
}

type loginFunc func(context.Context) (string, error)

// Login implements checkout.LoginSource.
func (f loginFunc) Login(ctx context.Context) (string, error) { return f(ctx) }

// forgeLogin gets a repository's credentials from its connected forge.
type forgeLogin struct {
	forges *forge.Pool
	access *fsm.CloneAccess
}

// Login implements checkout.LoginSource.
func (l forgeLogin) Login(ctx context.Context) (string, error) {
	login, err := l.forges.CloneLogin(ctx, l.access.Forge, l.access.ForgePath)
	return login, loginError(err)
}

// Renew replaces a token that the server has refused. Package checkout finds it by type assertion.
func (l forgeLogin) Renew(ctx context.Context) (bool, error) {
	renewed, err := l.forges.RenewCloneLogin(ctx, l.access.Forge, l.access.ForgePath)
	return renewed, loginError(err)
}

// loginError adds the kind of error that checkout.LoginSource requires.
func loginError(err error) error {
	switch code := forge.StatusCode(err); {
	case err == nil:
		return nil
	case code/100 == 4 && forge.Outage(err) == nil:
		return fmt.Errorf("%w: %w", checkout.ErrAuth, err)
	}
	return fmt.Errorf("%w: %w", checkout.ErrTransport, err)
}

// forgeCheckout adds the forge's API to the mirrors. The planner finds the methods by type assertion.
type forgeCheckout struct {
	*checkout.Mirrors
	check   func(ctx context.Context, repo, tag, sha string) error // Deps.CheckIdentity
	sources *source.Reader
}

func (c forgeCheckout) OpenAtForge(ctx context.Context, w *link.Work) (files pipeline.Tree, message string) {
	tree, message := c.sources.Open(ctx, w, func() bool {
		_, err := c.Message(ctx, w.Commit)
		return err == nil
	})
	if tree == nil {
		return nil, ""
	}
	return tree, message
}

func (c forgeCheckout) PlanDone(w *link.Work, needsGit bool) { c.sources.Done(w, needsGit) }

func (c forgeCheckout) CheckIdentity(ctx context.Context, repo, tag, sha string) error {
	if c.check == nil {
		return nil
	}
	return c.check(ctx, repo, tag, sha)
}

// WithPolicy returns a context with which Worker.Mirrors applies the settings allow-protocol and ca-bundle.
func WithPolicy(ctx context.Context, protocols []string, caBundle string) context.Context {
	return checkout.WithPolicy(ctx, checkout.Policy{Protocols: protocols, CABundle: caBundle})
}

// withScope implements runner.Config.WithScope.
func withScope(ctx context.Context, repo fsm.RepoID, depth int, peers []fsm.NodeID) context.Context {
	return checkout.WithScope(ctx, checkout.Scope{Repo: repo, Depth: depth, Peers: peers})
}

// WithoutHistory returns a context with which Worker.Mirrors fetches only a commit's files, unless it has a full mirror.
// repo selects the mirror of a pushed commit.
func WithoutHistory(ctx context.Context, repo fsm.RepoID) context.Context {
	return withScope(ctx, repo, 1, nil)
}
