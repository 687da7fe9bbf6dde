package nativecheckout

// This file applies jobspec.RefRule to the steps that name the build's own branch or tag.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Dirs returns the directories of the job's checkout steps so far. m may be nil.
func (m *Mover) Dirs() []string {
	if m == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(m.tokens.checkouts()))
}

// CheckedOut returns the value for fsm.Outcome.CheckedOut. m may be nil.
func (m *Mover) CheckedOut() string {
	if m == nil || m.checkedOut.Load() == nil {
		return ""
	}
	return *m.checkedOut.Load()
}

// recordCheckout records the commit of a step that names the build's own ref.
func (m *Mover) recordCheckout(sha string) {
	if !m.checkedOut.CompareAndSwap(nil, &sha) && m.CheckedOut() != sha {
		m.checkedOut.Store(new(jobspec.SeveralCommits))
	}
}

// CreatedCommits returns the last commits that git commands have created in some checkouts.
func CreatedCommits(dirs []string) (commits []string) {
	for _, dir := range dirs {
		for line := range strings.Lines(readReflog(filepath.Join(dir, ".git", "logs", "HEAD"))) {
			entry, message, _ := strings.Cut(strings.TrimSpace(line), "\t")
			fields := strings.Fields(entry) // the old commit, the new one, the committer and the time
			if len(fields) > 1 && isCommit(fields[1]) && createsCommit(message) && !slices.Contains(commits, fields[1]) {
				commits = append(commits, fields[1])
			}
		}
	}
	return commits[max(0, len(commits)-jobspec.MaxCommits):]
}

// readReflog returns the text of a reflog, or "" if there is none or it is implausibly large.
func readReflog(path string) string {
	const limit = 4 << 20
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() > limit {
		return ""
	}

	data, _ := os.ReadFile(path) // without it, the job has created no commit
	return string(data)
}

// createsCommit reports whether a message in the reflog is that of a new commit. Others only move HEAD.
func createsCommit(message string) bool {
	action, detail, _ := strings.Cut(message, ": ")
	command, _, _ := strings.Cut(action, " ")
	switch command {
	case "commit", "cherry-pick", "revert", "am":
		return detail != "fast-forward"
	case "merge", "pull", "rebase":
		return strings.HasPrefix(detail, "Merge made") || strings.HasSuffix(action, "(pick)") || strings.HasSuffix(action, "(continue)")
	}
	return false
}

// applyRule decides which commits the step may get.
func (m *Mover) applyRule(c *stepCheckout) error {
	r := c.request
	r.hasKey = false // the rule also applies to the action
	s, _ := sourceOf(r, c.step.GitHub)

	c.namesOwnRef = s.OwnRef
	c.rule = m.Job.OwnRef
	if !s.OwnRef || !c.rule.Fixed && !c.rule.Guarded {
		return nil
	}
	if c.rule.Earlier == jobspec.SeveralCommits {
		return fmt.Errorf("the rollback cannot repeat this job, whose steps got different commits of %s; "+
			"push a commit that reverts the change", c.ref)
	}

	switch {
	case !c.rule.Fixed && !c.rule.AfterRollbackCommit:
		c.rule.Commits = slices.Concat(c.rule.Commits, c.created)
	case c.rule.Guarded && len(c.created) > 0:
		c.rule.Fixed = false
		c.committedInRollback = true
	}

	c.buildCommit = cmp.Or(c.rule.Earlier, s.atBuildCommit(c.step.GitHub).sha)
	c.keepsCommit = c.rule.Fixed || c.step.First && c.rule.IgnoresHead()
	return nil
}

// ignoreOtherPush makes the step get the build's commit if the node has ignored the ref's head, unless an earlier step may
// have moved the ref, since then or in an earlier run.
func (c *stepCheckout) ignoreOtherPush(ctx context.Context) {
	if c.staged == nil || c.staged.Ignored == "" || len(c.rule.Commits) > 0 {
		return
	}

	if !c.step.First {
		if c.rule.Repeated {
			return
		}

		refs, err := c.listRemote(ctx, c.staged.Ref, c.staged.Ref+"^{}")
		if err == nil && !strings.Contains(refs, c.staged.Ignored) {
			return
		}
	}

	c.keepsCommit = true
	c.follows = false
	c.step.Printf("another push has moved %s to %.10s; the step gets the build's commit, because the job is part of "+
		"a deployment, an approval or a retry", c.ref, c.staged.Ignored)
}

// requestBuildCommit changes the step's inputs, so that the job's git and the action get the build's commit.
func (c *stepCheckout) requestBuildCommit() {
	ref := c.buildCommit
	if ref == c.step.GitHub.Get("sha").String() {
		ref = "" // unlike a SHA, this also creates the branch
	}

	c.step.Inputs = c.step.Inputs.With("ref", expr.Str(ref))
	c.request = parseRequest(c.step.Uses, c.step.Inputs, c.step.GitHub)
}

// errRollbackCommit is the reason for a refusal under jobspec.RefRule.AfterRollbackCommit.
var errRollbackCommit = errors.New("a needed job has created a commit during the rollback, which may contain the " +
	"commit that the rollback replaces; to run this job without it, retry the job with --rollback")

// checkAllowed returns an error unless the rule allows the commit that the step has found.
func (c *stepCheckout) checkAllowed(sha string) error {
	switch {
	case c.buildCommit == "" || sha == c.buildCommit || slices.Contains(c.rule.Commits, sha):
		return nil
	case c.rule.AfterRollbackCommit:
		return fmt.Errorf("it has moved to %.10s, and %w", sha, errRollbackCommit)
	case c.committedInRollback:
		return fmt.Errorf("it has moved to %.10s, and an earlier step has created a commit during the rollback, which may "+
			"contain the commit that the rollback replaces; push a commit that reverts the change", sha)
	}
	return fmt.Errorf("it has moved to %.10s, which may be another user's untested push; remove ref to get the build's "+
		"commit, and add `git pull` if the job needs the newest one; or name an earlier job's output in ref; "+
		"to run this job without that push, retry it with --rollback", sha)
}

// recordRefusal records the error of a step, if a later run of the job depends on it.
func (m *Mover) recordRefusal(err error) {
	if errors.Is(err, errRollbackCommit) {
		m.checkedOut.Store(new(jobspec.Refused))
	}
}

// checkResultOfAction is checkAllowed for the checkout that the real action has created.
func (m *Mover) checkResultOfAction(ctx context.Context, c *stepCheckout) error {
	sha, err := c.git(ctx, "--git-dir=.git", "rev-parse", "HEAD") // without the option, git checks the directory's owner
	if err != nil {
		return fmt.Errorf("find the commit of %s: %w; remove ref to get the build's commit", c.ref, err)
	}

	if err := c.checkAllowed(sha); err != nil {
		m.recordRefusal(err)
		return fmt.Errorf("check out %s: %w", c.ref, err)
	}

	m.recordCheckout(sha)
	return nil
}
