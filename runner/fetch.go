package runner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// Refresher is a Checkout that can also update the mirror's branches and tags for a build.
type Refresher interface {
	// EnsureFor is like Ensure. If it fetches, a later Refresh for the same build does not fetch again.
	EnsureFor(ctx context.Context, c fsm.Commit, build fsm.BuildID) error
	// Refresh updates the mirror's branches and tags. It fetches at most once for each build.
	Refresh(ctx context.Context, c fsm.Commit, build fsm.BuildID) error
}

// fetch fetches the attempt's commit into the mirror. It also updates the branches and tags if the attempt may read
// them.
func (r *Runner) fetch(a *attempt, sysLog *systemLog) error {
	c, build := a.work.Commit, a.ref.Job.Build
	refresher, ok := r.cfg.Checkout.(Refresher)
	if !ok {
		return r.cfg.Checkout.Ensure(a.prepCtx, c)
	}
	if err := refresher.EnsureFor(a.prepCtx, c, max(build, a.work.NewestBuild)); err != nil {
		return err
	}
	if a.work.Kind == fsm.KindPlan && c.Event != fsm.EventPullRequest { // a plan reads only the base branch
		return nil
	}
	if err := refresher.Refresh(a.prepCtx, c, build); err != nil && a.prepCtx.Err() == nil {
		sysLog.logf("warning: branches and tags may be out of date: %v", err)
	}
	return a.prepCtx.Err()
}
