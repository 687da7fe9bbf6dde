package runner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// refresher is a Checkout that can also update the mirror's branches and tags for a build.
type refresher interface {
	// EnsureCurrent returns a warning if it has the commit but could not update the refs.
	EnsureCurrent(ctx context.Context, c fsm.Commit, build fsm.BuildID) (warning string, err error)
}

// fetch brings the attempt's commit, and the remote's current refs, into the mirror.
func (r *Runner) fetch(a *attempt, words *words) error {
	mirrors, ok := r.cfg.Checkout.(refresher)
	if !ok {
		return r.cfg.Checkout.Ensure(a.prep, a.work.Commit)
	}
	warning, err := mirrors.EnsureCurrent(a.prep, a.work.Commit, a.ref.Job.Build)
	if warning != "" {
		words.say("warning: %s", warning)
	}
	return err
}
