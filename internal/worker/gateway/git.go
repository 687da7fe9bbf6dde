package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Git has what a node needs to serve the checkouts of workers.
type Git struct {
	Mirrors   *checkout.Mirrors // nil on a witness
	Protocols []string          // the node's --allow-protocol
	Forges    *forge.Pool
	// WithAccess returns a context with which Mirrors uses a repository's settings and credentials.
	WithAccess func(context.Context, fsm.Commit, *fsm.CloneAccess) (context.Context, error)
}

// serveGit fetches the commits of a worker's jobs into this node's mirror, and then lets the worker's git read that mirror.
func (g *Gateway) serveGit(w http.ResponseWriter, r *http.Request) {
	cloneURL := r.URL.Query().Get("url")
	if g.Git.Mirrors == nil || cloneURL == "" {
		peer.WriteError(w, peer.Errorf(http.StatusServiceUnavailable, "this node has no mirror of %.200q", cloneURL))
		return
	}
	permitted, err := g.askLeader(r.Context(), permitRequest{CloneURL: cloneURL})
	if err != nil {
		peer.WriteError(w, err)
		return
	}

	var serve func()
	start := time.Now()
	for _, c := range permitted.Checkouts { // the worker fetches the commits of several jobs at once
		ctx, fetchErr := g.fetch(r.Context(), c, start)
		err = fetchErr
		if errors.Is(err, errOldRefs) { // the worker would take the mirror's refs for the remote's
			serve = nil
			break
		}
		if err == nil {
			serve = func() { g.uploadPack(ctx, w, r, c.Commit) }
		}
	}
	var final interface{ Permanent() bool }
	switch {
	case serve != nil:
		serve()
	case errors.As(err, &final) && final.Permanent():
		peer.WriteError(w, peer.Errorf(http.StatusUnprocessableEntity, "%s", err))
	default:
		peer.WriteError(w, err)
	}
}

// errOldRefs is returned if a job checks out a branch or tag by name, and the remote does not respond.
var errOldRefs = errors.New("cannot update the branches and tags")

// fetch returns the context with which the mirrors find the commit. start is when the worker's request arrived.
func (g *Gateway) fetch(ctx context.Context, c permit.Checkout, start time.Time) (context.Context, error) {
	ctx, err := g.Git.WithAccess(ctx, c.Commit, c.Access)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.Steps, jobspec.Checkout.NeedsCurrentRefs) {
		ctx = checkout.WithScope(ctx, checkout.Scope{RefsAfter: start})
	}
	namesRef := slices.ContainsFunc(c.Steps, func(step jobspec.Checkout) bool { return step.Ref != "" })

	fetchErr := g.Git.Mirrors.EnsureFor(ctx, c.Commit, c.Build)
	if fetchErr == nil && c.Merge.Published { // the worker recreates any other
		fetchErr = g.Git.Mirrors.EnsureMerge(ctx, c.Commit, c.Merge)
	}
	if fetchErr != nil && !namesRef {
		return nil, fetchErr
	}

	switch err := g.Git.Mirrors.Refresh(ctx, c.Commit, c.Build); {
	case err != nil && namesRef:
		return nil, fmt.Errorf("%w: %w", errOldRefs, err)
	case err != nil:
		g.Log.Warn("a worker's branches and tags may be out of date", "repo", c.Commit.Repo, "error", err)
	}
	return ctx, fetchErr
}

// uploadPackTimeout equals the limit of the worker's git.
const uploadPackTimeout = 10 * time.Minute

func (g *Gateway) uploadPack(ctx context.Context, w http.ResponseWriter, r *http.Request, c fsm.Commit) {
	conn, err := tunnel.Accept(w, r)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, uploadPackTimeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // a write to a vanished worker would not return
		err = g.Git.Mirrors.UploadPack(ctx, c, conn)
	}
	if err != nil {
		g.Log.Debug("cannot send git objects to a worker", "repo", c.Repo, "error", err)
	}
}

// lfsLogin returns a login only from a GitHub App. Its token can read one repository for an hour, but that of any other
// connection is for the whole forge.
func (g *Gateway) lfsLogin(ctx context.Context, cloneURL string) (string, error) {
	w, err := g.admit(ctx, callerOf(ctx))
	if err != nil {
		return "", err
	}
	checkouts, err := w.Checkouts(cloneURL)
	if err != nil {
		return "", g.refusal(ctx, err)
	}
	i := slices.IndexFunc(checkouts, func(c permit.Checkout) bool { return c.LFS })
	if i < 0 {
		return "", g.refusal(ctx, permit.ErrDenied)
	}
	if a := checkouts[i].Access; a != nil && a.Forge != nil && a.Forge.AppID != 0 {
		return g.Git.Forges.CloneLogin(ctx, a.Forge, a.ForgePath)
	}
	return "", nil
}
