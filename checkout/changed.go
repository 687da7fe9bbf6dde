package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// maxChanged limits the number of paths that Changed returns. A larger commit is treated as if it changed
// everything.
const maxChanged = 20_000

// Changed lists the paths that the commit changes, including both sides of a rename. A push is
// compared with c.Before, and a pull request with its merge base. known is false if there is
// nothing to compare with, such as for a branch's first push, or a force push over a commit that
// is gone.
func (s *Mirrors) Changed(ctx context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return nil, false, err
	}
	from, err := m.comparisonBase(ctx, c)
	if err != nil {
		return nil, false, fmt.Errorf("list changed files: %w", err)
	}
	if from == "" {
		return nil, false, nil
	}
	var out pathList
	err = m.git.run(ctx, invocation{gitDir: m.dir, stdout: &out},
		"diff", "--name-only", "--no-renames", "--no-ext-diff", "-z", "--end-of-options", from, c.SHA, "--")
	if out.paths > maxChanged {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("list changed files: %w", localError(err))
	}
	paths = strings.Split(strings.TrimSuffix(out.text.String(), "\x00"), "\x00")
	if len(paths) == 1 && paths[0] == "" {
		paths = nil
	}
	return paths, true, nil
}

// comparisonBase returns the commit that c is compared with, or "" if there is none.
func (m *mirror) comparisonBase(ctx context.Context, c fsm.Commit) (string, error) {
	isPull := c.Event == fsm.EventPullRequest
	// The base branch comes first: GitLab sends no base commit, and GitHub's can be out of date.
	if branch := "refs/heads/" + c.Base; isPull && checkRef(branch) == nil {
		if base, err := m.mergeBase(ctx, branch, c.SHA); base != "" || err != nil {
			return base, err
		}
	}
	if c.Before == "" {
		return "", nil
	}
	if err := checkSHA(c.Before); err != nil {
		return "", err
	}
	ok, err := m.has(ctx, c.Before)
	if err != nil {
		return "", err
	}
	before := c
	before.SHA = c.Before
	if !ok && m.ensure(ctx, before) != nil { // the server no longer has it
		return "", ctx.Err()
	}
	if isPull {
		return m.mergeBase(ctx, c.Before, c.SHA)
	}
	return c.Before, nil
}

// mergeBase returns the merge base of target and sha. It returns "" if target does not exist or shares no history
// with sha. It also returns "" if target contains sha, as after a merge, because an empty list of changes would skip
// all jobs with path filters.
func (m *mirror) mergeBase(ctx context.Context, target, sha string) (string, error) {
	tip, err := m.info(ctx, target)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	err = m.git.run(ctx, invocation{gitDir: m.dir, stdout: &out}, "merge-base", tip.oid, sha)
	if err != nil && !foundNothing(err) {
		return "", localError(err)
	}
	if base := strings.TrimSpace(out.String()); base != sha {
		return base, nil
	}
	return "", nil
}

// pathList collects git's output up to maxChanged paths. The limit is needed because a few kilobytes of nested trees
// can expand to millions of paths.
type pathList struct {
	text  bytes.Buffer
	paths int
}

var errTooManyPaths = errors.New("too many changed paths")

// Write implements io.Writer.
func (l *pathList) Write(p []byte) (int, error) {
	if l.paths += bytes.Count(p, []byte{0}); l.paths > maxChanged {
		return 0, errTooManyPaths
	}
	return l.text.Write(p)
}
