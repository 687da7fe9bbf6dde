package checkout

// This file creates the checkouts for steps that use actions/checkout.

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// Stage is like Checkout, for a step that uses actions/checkout. It returns the commit that it has checked out. If want
// has a Ref, that is the ref's current commit on the remote, and not c.
//
// With all history, the branches and tags are those that the remote has now, because an earlier job may have pushed. If the
// remote does not respond, Stage calls warn and uses those of its last fetch.
func (s *Mirrors) Stage(
	ctx context.Context, c fsm.Commit, want jobspec.Checkout, dir string, warn func(error),
) (fsm.Commit, error) {
	scope := scopeOf(ctx)
	scope.RefsAfter = time.Now()
	clone := pipeline.Clone{Depth: want.Depth, Submodules: want.Submodules, LFS: want.LFS}

	switch {
	case want.Ref != "":
		var err error
		if c, clone.Depth, err = s.fetchNamed(WithScope(ctx, scope), c, want); err != nil {
			return c, markPermanent(err)
		}
	case want.Depth == 0 && c.Bundle == "":
		if err := s.Refresh(WithScope(ctx, scope), c, 0); err != nil {
			warn(err)
		}
	}

	w := workspace{commit: c, clone: clone, dir: dir, step: &want}
	if clone.Depth == 0 && c.Bundle == "" {
		w.commit.Ref = "" // the step decides whether its branch points to the commit
	}
	return c, s.createWorkspace(ctx, w)
}

// fetchNamed fetches the current commit of want.Ref from the repository of c. It also returns the depth to check out.
func (s *Mirrors) fetchNamed(ctx context.Context, c fsm.Commit, want jobspec.Checkout) (_ fsm.Commit, depth int, err error) {
	if c.Bundle != "" {
		return c, 0, fmt.Errorf("%s is %w among the uploaded commits", want.Ref, ErrNotFound)
	}
	if c, err = s.resolveName(ctx, c, want.Ref); err != nil {
		return c, 0, err
	}
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return c, 0, err
	}

	// For a short name, the action also fetches the branches and tags that start with it.
	if want.Depth == 0 || m.isPartial() || !m.hasOtherRefs(ctx, want.Ref, c.Ref) {
		return c, want.Depth, s.Ensure(ctx, c)
	}

	scope := scopeOf(ctx)
	scope.Depth = 0
	ctx = WithScope(ctx, scope)
	if err := s.Ensure(ctx, c); err != nil {
		return c, 0, err
	}
	return c, 0, s.Refresh(ctx, c, 0)
}

// resolveName returns c with the ref and the commit of a branch or tag. A short name prefers the branch.
func (s *Mirrors) resolveName(ctx context.Context, c fsm.Commit, name string) (fsm.Commit, error) {
	candidates := []string{"refs/heads/" + name, "refs/tags/" + name}
	if isBranchOrTag(name) {
		candidates = []string{name}
	}

	for _, ref := range candidates {
		named := fsm.Commit{Repo: c.Repo, CloneURL: c.CloneURL, Ref: ref, SHA: c.SHA}
		head, err := s.RefHead(ctx, named, 0)
		if head != "" || err != nil {
			return withSHA(named, head), err
		}
	}
	return c, fmt.Errorf("branch or tag %s: %w on the remote", name, ErrNotFound)
}

// hasOtherRefs reports whether the short name of a branch or tag other than except starts with prefix.
func (m *mirror) hasOtherRefs(ctx context.Context, prefix, except string) bool {
	refs := m.shallow.listing.get()
	if !m.usesShallow(ctx) {
		refs, _ = m.clonedRefs(ctx) // the checkout reports the error
	}

	return slices.ContainsFunc(refs, func(r ref) bool {
		name := strings.Replace(r.name, "refs/remotes/origin/", "refs/heads/", 1)
		return name != except && (strings.HasPrefix(name, "refs/heads/"+prefix) || strings.HasPrefix(name, "refs/tags/"+prefix))
	})
}
