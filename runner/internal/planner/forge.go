package planner

// This file plans a push without a fetch. The files then come from the forge's API, and the commit is fetched only when
// the plan needs something else.

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/internal/workflow/actions"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/failure"
)

// forgeReader is a Checkout that can read a commit through its forge's API.
type forgeReader interface {
	// OpenAtForge returns the files and the message of a plan job's commit, if the forge has confirmed that the commit
	// is the head of its branch. If files is nil, the caller must fetch the commit.
	OpenAtForge(ctx context.Context, w *link.Work) (files pipeline.Tree, message string)
	// PlanDone must follow each OpenAtForge. needsGit is false if neither the plan nor its jobs needed a fetch.
	PlanDone(w *link.Work, needsGit bool)
}

// planAtForge is Run for a commit that the forge has confirmed as the head of its branch.
func (p *Planner) planAtForge(ctx context.Context, message string) fsm.Outcome {
	var found refLookup
	if p.work.CheckRef {
		found.check = &fsm.RefCheck{Head: p.work.Commit.SHA}
	}
	if p.work.VerifyRef {
		found.verification = &fsm.RefVerification{Result: fsm.Verified, Head: p.work.Commit.SHA}
	}
	if p.needsIdentityCheck(found, true) {
		if err := p.checkOwnIdentity(ctx, found); err != nil {
			return failure.Outcome(err, fsm.CauseCheckout)
		}
	}
	p.logf("reading the commit through the forge's API")
	o := p.planVerified(ctx, found)
	o.SkipMarker = skipmarker.Find(message)
	return o
}

// requireGit fetches the job's commit unless that is done. It must precede each use of the commit by the Checkout.
func (p *Planner) requireGit() error {
	p.readsGit = true
	if p.atForge == nil {
		return nil
	}
	return p.fetch()
}

// tree returns the files of the job's commit, or of a commit that has been fetched.
func (p *Planner) tree(ctx context.Context, c fsm.Commit) pipeline.Tree {
	git := CommitTree(ctx, p.cfg.Checkout, c)
	if p.atForge == nil || c.SHA != p.work.Commit.SHA {
		return git
	}
	return forgeTree{p, git}
}

// forgeTree reads from the forge until the commit has to be fetched.
type forgeTree struct {
	planner *Planner
	git     pipeline.Tree
}

func (t forgeTree) ReadFile(path string) ([]byte, error) {
	return readOrFetch(t, path, pipeline.Tree.ReadFile)
}

func (t forgeTree) ReadDir(path string) (map[string]fs.FileMode, error) {
	return readOrFetch(t, path, pipeline.Tree.ReadDir)
}

func readOrFetch[T any](t forgeTree, path string, read func(pipeline.Tree, string) (T, error)) (none T, err error) {
	if !t.planner.readsGit {
		if result, err := read(t.planner.atForge, path); err == nil || errors.Is(err, fs.ErrNotExist) {
			return result, err
		}
	}
	if err := t.planner.requireGit(); err != nil {
		return none, checkoutError{err}
	}
	return read(t.git, path)
}

// runsWithoutGit reports whether a plan has a job to run, and no job that fetches the commit.
func runsWithoutGit(plan pipeline.Pipeline) bool {
	return slices.ContainsFunc(plan.Jobs, func(j pipeline.Job) bool { return j.Skip == "" }) &&
		!slices.ContainsFunc(plan.Jobs, fetchesCommit)
}

func fetchesCommit(j pipeline.Job) bool {
	switch {
	case j.Skip != "" || j.Trigger != nil:
		return false
	case j.Deferred != nil || j.Generate != nil: // a follow-up plan fetches it
		return true
	case j.Reuse != nil && len(j.Reuse.Paths) > 0:
		return true
	case j.Runtime != nil:
		return !actions.CloneFor(j.Runtime, j.Clone).Skip
	}
	return !j.Clone.Skip
}
