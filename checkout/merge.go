package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// ErrConflict is returned when a pull request cannot be merged into its base branch.
var ErrConflict = errors.New("merge conflict")

// Merge merges a pull request into the head of its base branch, and stores the merge commit in the mirror. The
// caller must call EnsureFor first. The commit depends only on its two parents, so every node can recreate it.
func (s *Mirrors) Merge(ctx context.Context, c fsm.Commit, build fsm.BuildID) (fsm.Merge, error) {
	if c.Base == "" {
		return fsm.Merge{}, markPermanent(fmt.Errorf("clone.merge: the pull request is %w: it has no base branch", ErrInvalid))
	}
	base, err := s.RefHead(ctx, baseCommit(c, c.SHA), build)
	if err == nil && base == "" {
		err = fmt.Errorf("base branch %s: %w on the remote", c.Base, ErrNotFound)
	}
	if err != nil {
		return fsm.Merge{}, markPermanent(fmt.Errorf("clone.merge: %w", err))
	}
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return fsm.Merge{}, markPermanent(err)
	}
	return m.mergeInto(ctx, c, base)
}

// mergeInto merges the pull request c into a commit of its base branch.
func (m *mirror) mergeInto(ctx context.Context, c fsm.Commit, base string) (fsm.Merge, error) {
	store, boundary, err := m.mergeInputs(ctx, c, base)
	if err != nil {
		return fsm.Merge{}, markPermanent(fmt.Errorf("clone.merge: %w", err))
	}

	sha, err := store.merge(ctx, c, fsm.Merge{Base: base}, boundary)
	return fsm.Merge{Base: base, SHA: sha}, markPermanent(err)
}

// EnsureMerge recreates a merge commit that Merge returned, or fetches one that ForgeMerge returned, unless the mirror has
// it. The caller must call Ensure first. The commit can then be checked out by its SHA.
func (s *Mirrors) EnsureMerge(ctx context.Context, c fsm.Commit, merge fsm.Merge) error {
	if merge.Published {
		return s.ensurePublished(ctx, c, merge)
	}

	m, err := s.mirrorFor(ctx, c)
	if err == nil {
		err = checkSHA(merge.SHA)
	}
	if err != nil {
		return markPermanent(err)
	}
	if ok, err := m.has(ctx, merge.SHA); ok || err != nil {
		return err
	}
	store, boundary := m, []string(nil)
	if err = s.Ensure(ctx, baseCommit(c, merge.Base)); err == nil { // for the workspace's depth
		store, boundary, err = m.mergeInputs(ctx, c, merge.Base)
	}
	if err = markPermanent(err); err != nil {
		return fmt.Errorf("clone.merge: cannot fetch the base commit; retry the whole build to merge with the current %s: %w",
			c.Base, err)
	}
	sha, err := store.merge(ctx, c, merge, boundary)
	if errors.Is(err, ErrConflict) || err == nil && sha != merge.SHA { // not permanent: another node may succeed
		return fmt.Errorf("clone.merge: git %d.%d on this node does not reproduce the merge commit %s; "+
			"install the same version of git on all nodes", m.git.program.Major, m.git.program.Minor, shortSHA(merge.SHA))
	}
	return markPermanent(err)
}

// baseCommit returns a commit on the base branch of the pull request c.
func baseCommit(c fsm.Commit, sha string) fsm.Commit {
	c.Ref, c.SHA = "refs/heads/"+c.Base, sha
	return c
}

// mergeInputs fetches the history that a merge of c into base needs. It returns the store that has it, and for a shallow
// store the commits at which it ends.
func (m *mirror) mergeInputs(ctx context.Context, c fsm.Commit, base string) (store *mirror, boundary []string, err error) {
	g, mergeBase, err := m.shallowHistory(ctx, c, baseCommit(c, base))
	if mergeBase == "" {
		return m, nil, err
	}
	return m.shallow, g.boundary(), nil
}

// merge merges c into want.Base and returns the merge commit. If want.SHA is set and present, it does nothing.
func (m *mirror) merge(ctx context.Context, c fsm.Commit, want fsm.Merge, boundary []string) (sha string, err error) {
	if err := m.lock(ctx); err != nil {
		return "", err
	}
	defer m.unlock()
	if want.SHA != "" {
		if ok, err := m.has(ctx, want.SHA); ok || err != nil { // another job has created it
			return want.SHA, err
		}
	}
	scratch, err := m.newScratch("merge", boundary)
	if err != nil {
		return "", fmt.Errorf("clone.merge: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch.dir)) }()
	tree, conflicts, err := scratch.mergeTrees(ctx, want.Base, c.SHA)
	if errors.Is(err, ErrConflict) {
		return "", conflictError(c, conflicts)
	}
	if err == nil {
		sha, err = m.commitMerge(ctx, scratch, tree, want.Base, c.SHA)
	}
	if err != nil {
		return "", fmt.Errorf("merge %s into %s: %w", shortSHA(c.SHA), c.Base, localError(err))
	}
	m.repackIfNeeded(ctx)
	return sha, nil
}

func conflictError(c fsm.Commit, paths []string) error {
	const maxShown = 5
	var shown []string
	for _, path := range paths[:min(len(paths), maxShown)] {
		shown = append(shown, display.Line(path, 100))
	}
	if len(paths) > maxShown {
		shown = append(shown, "…")
	}
	where := ""
	if len(shown) > 0 {
		where = " in " + strings.Join(shown, ", ")
	}
	return fmt.Errorf("%w with %s%s; merge %[2]s into the pull request, or rebase it", ErrConflict, c.Base, where)
}

// commitMerge creates the merge commit, and moves its new objects into the mirror with the checks of a fetch.
func (m *mirror) commitMerge(ctx context.Context, scratch scratchRepo, tree, base, head string) (string, error) {
	text, err := m.mergeCommitText(ctx, tree, base, head)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	inv := invocation{gitDir: scratch.dir, stdin: strings.NewReader(text), stdout: &out}
	if err := m.git.run(ctx, inv, "hash-object", "-t", "commit", "-w", "--stdin"); err != nil {
		return "", err
	}
	sha := strings.TrimSpace(out.String())
	pack, err := os.Create(filepath.Join(scratch.dir, "merge.pack"))
	if err != nil {
		return "", err
	}
	defer pack.Close()
	inv.stdin, inv.stdout = strings.NewReader(sha+"\n^"+base+"\n^"+head+"\n"), pack
	if err := m.git.run(ctx, inv, "pack-objects", "--revs", "--quiet", "--stdout"); err != nil {
		return "", err
	}
	if _, err := pack.Seek(0, 0); err != nil {
		return "", err
	}
	return sha, m.indexPack(ctx, pack, nil)
}

var committerTime = lazyregexp.New(`(?m)^committer .*> (\d{1,10}) [-+]\d+$`)

// mergeCommitText returns the merge commit's object. Its date is that of the newer parent. Changing this text changes
// the SHA, which fails the merge builds that are running during an upgrade.
func (m *mirror) mergeCommitText(ctx context.Context, tree, base, head string) (string, error) {
	var date int64
	for _, parent := range []string{base, head} {
		_, object, err := m.contents(ctx, parent)
		if err != nil {
			return "", fmt.Errorf("read commit %s: %w", shortSHA(parent), err)
		}
		if match := committerTime.FindSubmatch(object); match != nil {
			seconds, _ := strconv.ParseInt(string(match[1]), 10, 64) // at most ten digits
			date = max(date, seconds)
		}
	}
	identity := fmt.Sprintf("narwhal <narwhal@localhost> %d +0000", date)
	return fmt.Sprintf("tree %s\nparent %s\nparent %s\nauthor %s\ncommitter %[4]s\n\nMerge %[3]s into %[2]s\n",
		tree, base, head, identity), nil
}
