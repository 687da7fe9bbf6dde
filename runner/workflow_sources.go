package runner

// This file gives a job its actions and the files for its checkout steps. The workspace of a workflow's job stays empty.

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/actions"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/nativecheckout"
	"github.com/codepr/narwhal/pipeline"
)

// actionClient returns the source of an attempt's actions. Its Git is nil if the runner lacks a dependency for them.
func (r *Runner) actionClient(a *attempt, sysLog *systemLog) actions.Client {
	c := actions.Client{
		Node: r.cfg.Node.ID, Store: r.actions, Blobs: r.cfg.Blobs, Index: r.cfg.Caches, WithAccess: r.cfg.WithAccess,
		Work: &a.work, Logf: sysLog.logf,
	}
	if r.cfg.Blobs != nil && r.cfg.Caches != nil && r.cfg.WithAccess != nil {
		c.Git, _ = r.cfg.Checkout.(actions.Git)
	}
	return c
}

// runtimeDir returns the directory for the actions and the staged checkouts of a job.
func runtimeDir(t executor.Task) string {
	return jobspec.Root(t.Work.Spec.Workflow, t.Dir, t.Workspace)
}

// fetchedClone returns what the node must fetch for a job's workspace and its checkout steps.
func fetchedClone(job *pipeline.Job) pipeline.Clone {
	if job.Runtime == nil {
		return job.Clone
	}
	return actions.CloneFor(job.Runtime, job.Clone)
}

// stageSources stages the parts of the build's commit c that a job's steps use: its actions, and its checkouts.
func (r *Runner) stageSources(a *attempt, t executor.Task, c fsm.Commit, sysLog *systemLog) error {
	spec := a.work.Spec.StepRuntime()
	if i := slices.IndexFunc(spec.Actions, jobspec.Action.IsOwn); i >= 0 { // they share one directory
		dir := filepath.Join(runtimeDir(t), jobspec.ActionsDir, spec.Actions[i].Dir())
		if _, err := r.checkOutInto(a.prepCtx, a, c, jobspec.Checkout{Depth: 1}, dir, sysLog); err != nil {
			return err
		}
	}
	return r.stageCheckouts(a, t, c, sysLog)
}

// stageCheckouts creates one checkout for each checkout step. own is the commit that github.sha names. A failure
// that a retry would repeat is left to the step, which may be skipped or may run the real action.
func (r *Runner) stageCheckouts(a *attempt, t executor.Task, own fsm.Commit, sysLog *systemLog) error {
	dir := filepath.Join(runtimeDir(t), jobspec.CheckoutDir)
	var rule jobspec.RefRule
	if a.work.Workflow != nil {
		rule = a.work.Workflow.OwnRef
	}

	var list []nativecheckout.Staged
	for i, want := range a.work.Spec.StepRuntime().Checkouts {
		c := own
		if want.Head {
			c = a.work.Commit
		}

		staged := nativecheckout.Staged{Checkout: want, Dir: strconv.Itoa(i), URL: c.CloneURL}
		if want.OwnRef && rule.Fixed {
			var err error
			if c, err = r.fixedCommit(a.prepCtx, c, rule); err != nil {
				return err
			}
		}

		ctx := a.prepCtx
		if i == 0 && a.work.Spec.Workflow != nil { // in other jobs, dir is outside the workspace
			ctx = r.withKeptCheckout(ctx, t)
		}

		err := staged.Create(dir, c.SHA, rule, func(want jobspec.Checkout, dir string) (sha, ref string, err error) {
			got, err := r.checkOutInto(ctx, a, c, want, dir, sysLog)
			return got.SHA, got.Ref, err
		})
		if err != nil {
			if !erroredOutcome(err, fsm.CauseCheckout).Permanent {
				return err
			}
			staged.Error = err.Error()
		}
		list = append(list, staged)
	}
	if len(list) == 0 {
		return nil
	}
	return nativecheckout.WriteList(dir, list)
}

// fixedCommit returns the commit that a rule with Fixed selects. c is the build's.
func (r *Runner) fixedCommit(ctx context.Context, c fsm.Commit, rule jobspec.RefRule) (fsm.Commit, error) {
	if rule.Earlier == "" || rule.Earlier == c.SHA || rule.Earlier == jobspec.SeveralCommits { // the step refuses the last
		return r.lastPushed(ctx, c, rule.Commits)
	}

	if len(rule.Commits) > 0 { // a retry may have pushed a later version
		last, err := r.lastPushed(ctx, c, append([]string{rule.Earlier}, rule.Commits...))
		if err != nil || last.SHA != c.SHA {
			return last, err
		}
	}

	c.SHA = rule.Earlier
	c.Forge = "" // do not wait for a commit that a forced push may have removed
	if err := r.cfg.Checkout.Ensure(ctx, c); err != nil {
		return c, fmt.Errorf("fetch the commit that this job checked out before the rollback: %w; "+
			"if it is gone, push a commit that reverts the change", err)
	}
	return c, nil
}

// lastPushed returns the newest of a build's created commits that has followed c on its ref, or else c.
func (r *Runner) lastPushed(ctx context.Context, c fsm.Commit, created []string) (fsm.Commit, error) {
	git, ok := r.cfg.Checkout.(stager)
	if !ok || len(created) == 0 || c.Branch()+c.Tag() == "" {
		return c, nil
	}

	head, err := git.RefHead(ctx, c, 0)
	if head == "" || err != nil {
		return c, err
	}

	for _, sha := range created {
		next := c
		next.SHA = sha
		next.Forge = "" // do not wait for a commit that may never have been pushed

		var follows bool
		if err = r.cfg.Checkout.Ensure(ctx, next); err == nil {
			follows, err = git.IsAncestor(ctx, c, sha)
		}
		if follows {
			follows, err = git.IsAncestor(ctx, next, head)
		}

		if follows {
			c.SHA = sha
		} else if err != nil && !erroredOutcome(err, fsm.CauseCheckout).Permanent {
			return c, err
		}
	}
	return c, nil
}

// stager is a Checkout that can create the checkouts of steps.
type stager interface {
	Stage(ctx context.Context, c fsm.Commit, want jobspec.Checkout, dir string, warn func(error)) (fsm.Commit, error)
	RefHead(ctx context.Context, c fsm.Commit, build fsm.BuildID) (string, error)
	IsAncestor(ctx context.Context, c fsm.Commit, head string) (bool, error)
}

// checkOutInto returns the commit that it has checked out.
func (r *Runner) checkOutInto(
	ctx context.Context, a *attempt, c fsm.Commit, want jobspec.Checkout, dir string, sysLog *systemLog,
) (fsm.Commit, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return c, fmt.Errorf("stage a checkout: %w", err)
	}

	if git, ok := r.cfg.Checkout.(stager); ok {
		return git.Stage(ctx, c, want, dir, func(err error) { warnOfOldRefs(a, sysLog, err) })
	}
	if want.Ref != "" {
		return c, fmt.Errorf("this runner's Checkout cannot look up %s", want.Ref)
	}

	clone := pipeline.Clone{Depth: want.Depth, Submodules: want.Submodules, LFS: want.LFS}
	return c, r.cfg.Checkout.Checkout(ctx, c, clone, dir)
}

// actionEvictionSource offers the unpacked actions that no job has used recently.
func (r *Runner) actionEvictionSource() EvictionSource {
	return EvictionSource{
		Name: "actions",
		List: func(context.Context) (list []Evictable, err error) {
			idle, err := r.actions.List()
			for _, e := range idle {
				list = append(list, Evictable{Bytes: cmp.Or(e.Size, 1), Used: e.UsedAt})
			}
			return list, err
		},
		Free: func(_ context.Context, bytes int64) (int64, error) { return r.actions.Free(bytes) },
	}
}
