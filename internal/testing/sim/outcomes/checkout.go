package outcomes

import (
	"context"
	"io/fs"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/runner"
)

// checkout gives the real planner access to the remote.
type checkout struct {
	unused // planning calls only the methods below

	git   *remote
	files func(repo string, v variant) map[string]string
}

type unused = runner.Checkout

func (co *checkout) commit(c fsm.Commit) *commit { return co.git.commits[c.SHA] }

func (co *checkout) Ensure(context.Context, fsm.Commit) error { return nil }

func (co *checkout) ReadFile(_ context.Context, c fsm.Commit, path string) ([]byte, error) {
	text, ok := co.files(c.Repo, co.commit(c).variant)[path]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return []byte(text), nil
}

func (co *checkout) ReadDir(_ context.Context, c fsm.Commit, dir string) (map[string]fs.FileMode, error) {
	return listFiles(co.files(c.Repo, co.commit(c).variant), dir)
}

func listFiles(files map[string]string, dir string) (map[string]fs.FileMode, error) {
	entries := make(map[string]fs.FileMode)
	for path := range files {
		if rest, inside := strings.CutPrefix(path, dir+"/"); inside {
			entries[rest] = 0
		} else if top, _, nested := strings.Cut(path, "/"); nested && dir == "." {
			entries[top] = fs.ModeDir
		}
	}
	if len(entries) == 0 {
		return nil, fs.ErrNotExist
	}
	return entries, nil
}

func (co *checkout) FetchPinned(_ context.Context, c fsm.Commit, _ string) (fsm.Commit, error) {
	return c, fs.ErrNotExist // the remote has no repository to include
}

// baseOf returns the commit with which c is compared, or nil.
func (co *checkout) baseOf(c fsm.Commit) *commit {
	if c.Event == fsm.EventPullRequest {
		return co.commit(c).mergeBase(co.git.heads[ref{c.Repo, branchPrefix + c.Base}])
	}
	return co.git.commits[c.Before]
}

func (co *checkout) Changed(_ context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	head, base := co.commit(c), co.baseOf(c)
	for dir := range strings.SplitSeq(directories, "") {
		if head.diff(base)&dirOf(dir) != 0 {
			paths = append(paths, dir+"/file")
		}
	}
	return paths, base != nil, nil
}

func (co *checkout) MergeBase(_ context.Context, c fsm.Commit, branch string) (string, error) {
	if base := co.commit(c).mergeBase(co.git.heads[ref{c.Repo, branchPrefix + branch}]); base != nil && base.sha != c.SHA {
		return base.sha, nil
	}
	return "", nil
}

func (co *checkout) Describe(ctx context.Context, c fsm.Commit) (message, author string, err error) {
	message, err = co.Message(ctx, c)
	return message, "author", err
}

func (co *checkout) Message(_ context.Context, c fsm.Commit) (string, error) {
	if co.commit(c).skipCI {
		return "change [skip ci]", nil
	}
	return "change", nil
}

func (co *checkout) RefHead(_ context.Context, c fsm.Commit, _ fsm.BuildID) (string, error) {
	if head := co.git.heads[ref{c.Repo, c.Ref}]; head != nil {
		return head.sha, nil
	}
	return "", nil
}

func (co *checkout) IsAncestor(_ context.Context, c fsm.Commit, head string) (bool, error) {
	return co.git.commits[head].contains(co.commit(c)), nil
}

func (co *checkout) Verify(_ context.Context, c fsm.Commit, head string, _ fsm.BuildID) (fsm.Verification, error) {
	if head == "" || !co.git.commits[head].contains(co.commit(c)) {
		if c.Event == fsm.EventPullRequest { // the branch of a pull request is not modeled
			return fsm.OnBranch, nil
		}
		return fsm.NotOnRef, nil
	}
	return fsm.Verified, nil
}

func (co *checkout) History(ctx context.Context, c fsm.Commit) (*fsm.CommitHistory, error) {
	var ancestors []string
	for _, p := range co.commit(c).history()[1:] {
		ancestors = append(ancestors, p.sha)
	}

	history := fsm.NewCommitHistory(ancestors)
	for _, sha := range append([]string{c.SHA}, ancestors...)[:min(1+len(ancestors), fsm.MaxLoggedCommits)] {
		message, _ := co.Message(ctx, fsm.Commit{Repo: c.Repo, SHA: sha})
		history.Log = append(history.Log, fsm.LoggedCommit{SHA: sha, Message: message})
	}
	return history, nil
}

// Merge returns the pull request's own commit as the result of the merge.
func (co *checkout) Merge(_ context.Context, c fsm.Commit, _ fsm.BuildID) (fsm.Merge, error) {
	return fsm.Merge{SHA: c.SHA, Base: c.SHA}, nil
}

func (co *checkout) EnsureMerge(context.Context, fsm.Commit, fsm.Merge) error { return nil }
