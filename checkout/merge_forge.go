package checkout

import (
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// ForgeMerge returns the merge commit that the forge has published for a pull request, or the zero Merge if there is none
// that can replace own, a result of Merge.
//
// The commit must merge c into own.Base. If oldestBase is set, any commit between that and own.Base may be the base
// instead. It must also have the files that Merge would give it, so write access to the ref cannot change what is built.
func (s *Mirrors) ForgeMerge(ctx context.Context, c fsm.Commit, own fsm.Merge, oldestBase string) (fsm.Merge, error) {
	published := mergeCommit(c, c.SHA)
	if published.Ref == "" {
		return fsm.Merge{}, nil
	}
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return fsm.Merge{}, err
	}

	published.SHA, err = s.mergeRefHead(ctx, m, published)
	if published.SHA == "" || err != nil {
		return fsm.Merge{}, err
	}
	if err := s.Ensure(ctx, published); err != nil {
		return fsm.Merge{}, err
	}

	parents, err := m.storeWith(ctx, published.SHA).parents(ctx, published.SHA)
	if err != nil || len(parents) != 2 || parents[1] != c.SHA {
		return fsm.Merge{}, err
	}
	if base := parents[0]; base != own.Base {
		if ok, err := s.isBetween(ctx, c, oldestBase, base, own.Base); !ok || err != nil {
			return fsm.Merge{}, err
		}
		if own, err = m.mergeInto(ctx, c, base); err != nil {
			return fsm.Merge{}, err
		}
	}

	if err := m.checkSameTree(ctx, published.SHA, own.SHA); err != nil {
		return fsm.Merge{}, err
	}
	return fsm.Merge{Base: own.Base, SHA: published.SHA, Published: true}, nil
}

// mergeCommit returns a commit on the ref at which GitHub and GitLab publish the merge of the pull request c. Its Ref is
// empty if there is no such ref.
func mergeCommit(c fsm.Commit, sha string) fsm.Commit {
	pull, ok := strings.CutSuffix(c.Ref, "/head")
	ok = ok && c.Branch() == "" && c.Tag() == "" && c.Bundle == "" && c.Forge != string(fsm.KindGitea)

	c.Ref = ""
	if ok {
		c.Ref = pull + "/merge"
	}
	return withSHA(c, sha)
}

// mergeRefHead is like listHead. It prefers a direct request, because git ls-remote gets the refs of all pull requests.
func (s *Mirrors) mergeRefHead(ctx context.Context, m *mirror, c fsm.Commit) (string, error) {
	if !m.allowsDirectFetch() {
		return s.listHead(ctx, c)
	}

	server, err := m.git.httpRemote(ctx, &m.remote, m.Hash)
	if err != nil {
		return "", err
	}

	limited, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	refs, err := listPrefixes(limited, server, c.Ref)
	if err != nil {
		return s.listHead(ctx, c)
	}

	for _, r := range refs {
		if r.Name == c.Ref {
			return r.OID, checkSHA(r.OID)
		}
	}
	return "", nil
}

// isBetween reports whether sha contains oldest, and newest contains sha. They are commits of the base branch of c. It
// returns false if oldest is empty.
func (s *Mirrors) isBetween(ctx context.Context, c fsm.Commit, oldest, sha, newest string) (bool, error) {
	if oldest == "" {
		return false, nil
	}
	if ok, err := s.IsAncestor(ctx, baseCommit(c, sha), newest); !ok || err != nil {
		return false, err
	}
	return s.IsAncestor(ctx, baseCommit(c, oldest), sha)
}

// checkSameTree returns an error unless the forge's merge commit has the files of narwhal's.
func (m *mirror) checkSameTree(ctx context.Context, published, own string) error {
	var trees [2]object
	for i, sha := range []string{published, own} {
		var err error
		if trees[i], err = m.storeWith(ctx, sha).info(ctx, sha+"^{tree}"); err != nil {
			return fmt.Errorf("read commit %s: %w", shortSHA(sha), err)
		}
	}

	if trees[0].oid != trees[1].oid {
		return fmt.Errorf("the files of commit %s differ from the result of merging its parents", shortSHA(published))
	}
	return nil
}

// ensurePublished fetches a merge commit that ForgeMerge returned.
func (s *Mirrors) ensurePublished(ctx context.Context, c fsm.Commit, merge fsm.Merge) error {
	published := mergeCommit(c, merge.SHA)
	published.Forge = "" // the commit was published, so waiting for it would not help

	if err := s.Ensure(ctx, published); err != nil {
		return fmt.Errorf("cannot fetch the forge's merge commit; retry the whole build to merge with the current %s: %w", c.Base, err)
	}
	return nil
}
