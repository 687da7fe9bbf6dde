package runner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner/internal/planner"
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
	if err := refresher.Refresh(a.prepCtx, c, build); err != nil {
		warnOfOldRefs(a, sysLog, err)
	}
	return a.prepCtx.Err()
}

func warnOfOldRefs(a *attempt, sysLog *systemLog, err error) {
	if a.prepCtx.Err() == nil {
		sysLog.logf("warning: branches and tags may be out of date: %v", err)
	}
}

// fetchDepth returns the number of commits that an attempt reads, or 0 for the full history.
func fetchDepth(w *link.Work) int {
	if w.Spec == nil { // a plan job
		return 1
	}
	return fetchedClone(w.Spec).Depth
}

// repoLocator is a Checkout that keeps the pushes of repositories with the same name apart; see Config.WithScope.
type repoLocator interface {
	RepoObjectsDir(repo fsm.RepoID, c fsm.Commit) string
}

// objectsDir returns the object directory of an attempt's mirror.
func (r *Runner) objectsDir(w *link.Work) string {
	if git, ok := r.cfg.Checkout.(repoLocator); ok && r.cfg.WithScope != nil {
		return git.RepoObjectsDir(w.RepoID, w.Commit)
	}
	return r.cfg.Checkout.ObjectsDir(w.Commit)
}

// workspaceCommit returns the commit that a job checks out, and recreates it if it is a merge commit.
func (r *Runner) workspaceCommit(a *attempt, sysLog *systemLog) (fsm.Commit, error) {
	if !a.work.Spec.Clone.Merge {
		return a.work.Commit, nil
	}
	return planner.RecreateMerge(a.prepCtx, r.cfg.Checkout, &a.work, sysLog.logf)
}

// workspaceSHA returns the SHA of workspaceCommit.
func workspaceSHA(w link.Work) string {
	if w.Spec.Clone.Merge {
		return w.Merge.SHA
	}
	return w.Commit.SHA
}
