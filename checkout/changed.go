package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Changed lists the paths that the commit changes, including both sides of a rename. A push is
// compared with c.Before, and a pull request with its merge base. known is false if there is
// nothing to compare with, such as for a branch's first push, or a force push over a commit that
// is gone. It is also false for more than 20,000 paths.
//
// A submodule is listed twice: by its path, and with a slash at the end, which stands for its files.
func (s *Mirrors) Changed(ctx context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return nil, false, err
	}
	from, to, store, err := m.comparedCommits(ctx, c)
	if err != nil {
		return nil, false, fmt.Errorf("list changed files: %w", err)
	}
	if from == "" {
		return nil, false, nil
	}
	diff := treeDiff{store: store, oidSize: len(c.SHA) / 2}
	err = diff.compare(ctx, "", from+"^{tree}", to+"^{tree}")
	if errors.Is(err, errDiffTooLarge) || errors.Is(err, errTooBig) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("list changed files: %w", err)
	}
	slices.Sort(diff.paths)
	return diff.paths, true, nil
}

// comparedCommits returns the commits that differ by the changes of c, and the store that has both. from is "" if they
// are not known.
func (m *mirror) comparedCommits(ctx context.Context, c fsm.Commit) (from, to string, store *mirror, err error) {
	if c.Activity != nil && c.Activity.Merged {
		return m.mergedCommits(ctx, c)
	}

	from, store, err = m.comparisonBase(ctx, c)
	return from, c.SHA, store, err
}

// mergedCommits is comparedCommits for a merged pull request, whose base branch already has the changes.
func (m *mirror) mergedCommits(ctx context.Context, c fsm.Commit) (from, to string, store *mirror, err error) {
	head := c.Activity.Head
	if head == "" { // an earlier release has received the webhook
		return "", "", nil, nil
	}

	parents, err := m.storeWith(ctx, c.SHA).parents(ctx, c.SHA)
	if err != nil {
		return "", "", nil, err
	}

	// After a rebase or a fast-forward, the first parent may be a commit of the pull request itself.
	base := c.Before
	isMergeCommit := len(parents) == 2 && parents[1] == head
	if isMergeCommit || base == "" && c.SHA != head && len(parents) > 0 {
		base = parents[0]
	}
	if base == "" {
		return "", "", nil, nil
	}

	for _, c.Before = range []string{head, base} {
		if err := checkSHA(c.Before); err != nil {
			return "", "", nil, err
		}
		if store, err = m.ensureBefore(ctx, c); store == nil || err != nil {
			return "", "", nil, err
		}
	}

	from, store, err = m.mergeBase(ctx, withSHA(c, head), withSHA(c, base))
	return from, head, store, err
}

// comparisonBase returns the commit that c is compared with, or "" if there is none, and the store that has both.
func (m *mirror) comparisonBase(ctx context.Context, c fsm.Commit) (base string, store *mirror, err error) {
	isPull := c.Event == fsm.EventPullRequest
	// The base branch comes first: GitLab sends no base commit, and GitHub's can be out of date.
	if isPull && checkRef("refs/heads/"+c.Base) == nil {
		tip, err := m.baseBranchHead(ctx, c)
		if tip != "" {
			base, store, err = m.mergeBase(ctx, c, baseCommit(c, tip))
		}
		if base != "" || err != nil {
			return base, store, err
		}
	}
	if c.Before == "" {
		return "", nil, nil
	}
	if err := checkSHA(c.Before); err != nil {
		return "", nil, err
	}
	if store, err = m.ensureBefore(ctx, c); store == nil || err != nil {
		return "", nil, err
	}
	if isPull {
		return m.mergeBase(ctx, c, withSHA(c, c.Before))
	}
	return c.Before, store, nil
}

// baseBranchHead returns the head of a pull request's base branch, or "" if there is no such branch.
func (m *mirror) baseBranchHead(ctx context.Context, c fsm.Commit) (string, error) {
	if m.usesShallow(ctx) {
		err := m.shallow.refreshListing(ctx, m.shallow.fresh.request(0))
		if tip := m.shallow.listing.target("refs/heads/" + c.Base); tip != "" {
			return tip, nil // like the mirror's refs, an earlier listing is used if the remote fails
		}
		return "", err
	}
	tip, err := m.info(ctx, "refs/heads/"+c.Base)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return tip.oid, err
}

// ensureBefore fetches c.Before, and returns the store that has it and c. It returns nil if the server no longer has it.
func (m *mirror) ensureBefore(ctx context.Context, c fsm.Commit) (*mirror, error) {
	if m.usesShallow(ctx) {
		err := m.shallow.ensureDepth(ctx, 1, c.SHA, c.Before)
		if err == nil {
			return m.shallow, nil
		}
		if !cloneMayHelp(ctx, err) || isNotOurRef(err) {
			return nil, ctx.Err()
		}
	}
	if err := m.ensure(ctx, c); err != nil { // it may be only in the shallow store
		return nil, err
	}
	ok, err := m.has(ctx, c.Before)
	if err != nil {
		return nil, err
	}
	if !ok && m.ensure(ctx, withSHA(c, c.Before)) != nil {
		return nil, ctx.Err()
	}
	return m, nil
}

// isNotOurRef reports whether the server has replied that it does not have a commit.
func isNotOurRef(err error) bool {
	gitErr, ok := errors.AsType[*gitError](err)
	return ok && containsAny(gitErr.stderr, "not our ref")
}

// mergeBase returns the merge base of c and target, and the store that has it and c. It returns "" if they share no
// history. It also returns "" if target contains c, as after a merge, because an empty list of changes would skip all
// jobs with path filters.
func (m *mirror) mergeBase(ctx context.Context, c, target fsm.Commit) (base string, store *mirror, err error) {
	if _, base, err = m.shallowHistory(ctx, c, target); err != nil {
		return "", nil, err
	}
	if store = m.shallow; base == "" {
		var out bytes.Buffer
		err = m.git.run(ctx, invocation{gitDir: m.dir, stdout: &out}, "merge-base", target.SHA, c.SHA)
		if err != nil && !foundNothing(err) {
			return "", nil, localError(err)
		}
		base, store = strings.TrimSpace(out.String()), m
	}
	if base == c.SHA {
		return "", nil, nil
	}
	return base, store, nil
}
