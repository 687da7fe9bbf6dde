package planner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// identityChecker is a Checkout that can ask a repository's forge whether its URL still leads to that repository.
type identityChecker interface {
	// CheckIdentity returns an error if another repository may have taken over the URL of repo. tag and sha are set if
	// the caller has read only that tag or full ref.
	CheckIdentity(ctx context.Context, repo, tag, sha string) error
}

// checkIdentity must follow the read of the remote, so that it covers that read.
func (p *Planner) checkIdentity(ctx context.Context, repo, tag, sha string) error {
	if git, ok := p.cfg.Checkout.(identityChecker); ok {
		return git.CheckIdentity(ctx, repo, tag, sha)
	}
	return nil
}

// checkOwnIdentity is checkIdentity for the commit that the build is about to use.
func (p *Planner) checkOwnIdentity(ctx context.Context, found refLookup) error {
	c := p.work.Commit
	if found.check != nil {
		c.SHA = found.check.Head
	}
	if c.SHA != p.work.Commit.SHA && (c.Unverified || c.RepoUnconfirmed) { // it may use both
		c.SHA = ""
	}
	return p.checkIdentity(ctx, c.Repo, c.Ref, c.SHA)
}

// needsIdentityCheck reports whether only the clone URL connects a commit to the build's repository. That holds for
// the commit of a request to the API, of a trigger, and of a webhook without the repository's ID. It also holds for the
// new head of a ref that has moved, which the leader builds in place of a schedule's or a late webhook's commit. The
// leader checks the pushes that it finds itself.
func (p *Planner) needsIdentityCheck(found refLookup, fetched bool) bool {
	c := p.work.Commit
	moved := found.check != nil && found.check.Head != c.SHA
	if moved || c.Event == fsm.EventSchedule {
		return moved
	}
	return fetched && (c.Unverified || c.RepoUnconfirmed) && c.Bundle == "" && p.work.FollowUp == nil
}
