package planner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// identityChecker is a Checkout that can ask a repository's forge whether its URL still leads to that repository.
type identityChecker interface {
	// CheckIdentity returns an error if another repository may have taken over the URL of repo. build is the caller's.
	CheckIdentity(ctx context.Context, repo string, build fsm.BuildID) error
}

// checkIdentity must follow the read of the remote, so that it covers that read.
func (p *Planner) checkIdentity(ctx context.Context, repo string) error {
	if git, ok := p.cfg.Checkout.(identityChecker); ok {
		return git.CheckIdentity(ctx, repo, p.build)
	}
	return nil
}

// trustsURL reports whether only the clone URL connects the build's commit to its repository. That holds for a request
// to the API, a trigger, and a schedule whose branch has moved. A webhook has a signature, and the leader checks the
// pushes that it finds itself.
func (p *Planner) trustsURL(found refLookup, fetched bool) bool {
	c := p.work.Commit
	if c.Event == fsm.EventSchedule {
		return found.check != nil && found.check.Head != c.SHA
	}
	return fetched && c.Unverified && c.Bundle == "" && p.work.FollowUp == nil
}
