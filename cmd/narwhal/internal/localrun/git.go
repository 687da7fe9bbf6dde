package localrun

import (
	"cmp"
	"context"
	"os/exec"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// parentCommit returns the SHA of the parent of the commit that is built, or "" if it has none.
func (r *localRun) parentCommit(ctx context.Context) string {
	rev := r.commit.SHA + "^"
	if r.commit.Dirty { // the commit is on top of HEAD, and is not in the checkout
		rev = "HEAD"
	}
	return r.git(ctx, "rev-parse", "--verify", "--quiet", rev)
}

// baseBranch returns the base branch of a pull request.
func (r *localRun) baseBranch(ctx context.Context) string {
	return cmp.Or(r.cfg.Simulation.Base, r.defaultBranch(ctx), "main")
}

// baseCommit returns the commit at which HEAD left a branch, or "" if there is no such branch.
func (r *localRun) baseCommit(ctx context.Context, branch string) string {
	if sha := r.git(ctx, "merge-base", "refs/remotes/origin/"+branch, "HEAD"); sha != "" {
		return sha
	}
	return r.git(ctx, "merge-base", "refs/heads/"+branch, "HEAD")
}

// defaultBranch returns the default branch of the remote "origin", or "" if it is unknown.
func (r *localRun) defaultBranch(ctx context.Context) string {
	return strings.TrimPrefix(r.git(ctx, "symbolic-ref", "--quiet", "refs/remotes/origin/HEAD"), "refs/remotes/origin/")
}

// site returns the site of the remote "origin". It is empty if that is missing or is a directory.
func (r *localRun) site(ctx context.Context) origin.Site {
	url := origin.Normalize(r.git(ctx, "remote", "get-url", "origin"))
	return origin.SiteOf(fsm.New(), fsm.Commit{Repo: r.commit.Repo, CloneURL: url})
}

// git returns the output of a query in the checkout, or "" if it has no result.
func (r *localRun) git(ctx context.Context, args ...string) string {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", r.commit.Root}, args...)...).Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}
