package checkout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitconfig"
)

// createFromRemote checks out a submodule from its remote. It uses no mirror, because a mirror has other branches
// and may have been fetched with other credentials.
func (w *workspace) createFromRemote(ctx context.Context, sub submodule) error {
	server, err := w.fetchSubmodule(ctx, sub)
	if err != nil {
		return err
	}

	if err := w.readTree(ctx, sub.sha+"^{commit}"); err != nil {
		return err
	}
	if w.clone.LFS {
		if err := w.pullSubmoduleLFS(ctx, server); err != nil {
			return err
		}
	}

	return w.addSubmodules(ctx)
}

// fetchSubmodule tries each remote that the policy allows, and returns the one that has the commit. It uses the
// credentials of the top-level repository.
func (w *workspace) fetchSubmodule(ctx context.Context, sub submodule) (remote, error) {
	root, _ := w.root()
	policy := submodulePolicy{origin: root.mirror.remote, repo: root.commit.Repo, protocols: w.mirrors.git.protocols(ctx),
		hosts: w.mirrors.cfg.SubmoduleHosts}
	remotes, err := policy.remotes(sub.url)
	if err != nil {
		return remote{}, err
	}
	var first error
	for _, r := range remotes {
		r.superproject = policy.origin.url
		w.commit = fsm.Commit{CloneURL: r.url, SHA: sub.sha}
		err := w.fetchPinned(ctx, r, false)
		if needsAllHistory(err) {
			if err := os.RemoveAll(w.gitDir()); err != nil {
				return remote{}, err
			}
			err = w.fetchPinned(ctx, r, true)
		}

		if err == nil {
			return r, nil
		}
		first = cmp.Or(first, err)
		if err := os.RemoveAll(w.gitDir()); err != nil {
			return remote{}, err
		}
	}
	return remote{}, fmt.Errorf("fetch commit %s: %w", shortSHA(sub.sha), first)
}

// needsAllHistory reports whether a server has refused a fetch because it sends only the tips of its refs, or no part of
// a history.
func needsAllHistory(err error) bool {
	gitErr, ok := errors.AsType[*gitError](err)
	return ok && containsAny(gitErr.stderr, "unadvertised object", "does not support shallow")
}

// fetchPinned creates the submodule's git directory with the commit, its history up to clone.depth, and the tags that
// point into that history. If allHistory is set, it gets the commit with the history of all branches and tags instead.
func (w *workspace) fetchPinned(ctx context.Context, r remote, allHistory bool) error {
	write := func(name, text string) error {
		return os.WriteFile(filepath.Join(w.gitDir(), name), []byte(text), 0o644)
	}
	err := errors.Join(
		os.MkdirAll(filepath.Join(w.gitDir(), "objects"), 0o755), os.MkdirAll(filepath.Join(w.gitDir(), "refs"), 0o755),
		write("config", w.config()), write("HEAD", "ref: refs/narwhal/unborn\n"), // git fetches into no current branch
	)
	if err != nil {
		return err
	}
	args := []string{"fetch", "--quiet", "--no-write-fetch-head", "--no-auto-maintenance", "--no-recurse-submodules"}
	if w.clone.Depth > 0 && !allHistory {
		args = append(args, "--depth="+strconv.Itoa(w.clone.Depth))
	} else {
		args = append(args, "--update-shallow") // the remote itself may be shallow
	}
	fetch := func(options []string, refspecs ...string) error {
		all := slices.Concat(args, options, []string{"--end-of-options", r.url}, refspecs)
		return w.mirror.git.run(ctx, invocation{gitDir: w.gitDir(), remote: &r}, all...)
	}

	var options []string
	if w.step != nil { // the action clones a submodule, and then adds the commit
		if err := w.cloneBranches(ctx, r, fetch); err != nil {
			return err
		}
		options = []string{"--no-tags"}
	}

	if allHistory {
		err := fetch([]string{"--no-tags"}, "+refs/heads/*:refs/narwhal/heads/*", "+refs/tags/*:refs/narwhal/tags/*")
		if err != nil {
			return err
		}
	}

	// git follows tags only if the refspec has a destination.
	if err := fetch(options, w.commit.SHA+":refs/narwhal/pinned"); err != nil {
		return err
	}
	return errors.Join(write("HEAD", w.commit.SHA+"\n"), os.RemoveAll(filepath.Join(w.gitDir(), "refs", "narwhal")))
}

// defaultBranch returns the branch that the HEAD of a submodule's remote points to, or "".
func (w *workspace) defaultBranch(ctx context.Context, r remote) (string, error) {
	out := &limitedBuffer{limit: maxHeadsBytes}
	inv := invocation{gitDir: w.gitDir(), remote: &r, stdout: out}
	if err := w.mirror.git.run(ctx, inv, "ls-remote", "--quiet", "--symref", "--end-of-options", r.url, "HEAD"); err != nil {
		return "", err
	}

	ref := parseDefaultRef(out.buf.String())
	if !isBranchOrTag(ref) {
		return "", nil
	}
	return strings.TrimPrefix(ref, "refs/heads/"), nil
}

// cloneBranches gives a submodule the refs of a clone. One with a depth has only the default branch.
func (w *workspace) cloneBranches(ctx context.Context, r remote, fetch func(options []string, refspecs ...string) error) error {
	branch, err := w.defaultBranch(ctx, r)
	if branch == "" || err != nil {
		return err
	}

	refspecs := []string{"+refs/heads/" + branch + ":refs/heads/" + branch, remoteBranches(branch)}
	if w.clone.Depth == 0 {
		refspecs = []string{refspecs[0], remoteBranches("*"), "+refs/tags/*:refs/tags/*"}
	}
	if err := fetch(nil, refspecs...); err != nil {
		return err
	}
	return w.trackBranch(branch)
}

// remoteBranches returns the refspec that fetches the branches which match a pattern.
func remoteBranches(pattern string) string {
	return "+refs/heads/" + pattern + ":refs/remotes/origin/" + pattern
}

// trackBranch records the remote's default branch as git clone does. `git submodule update --remote` reads it.
func (w *workspace) trackBranch(branch string) error {
	config := w.config()
	if w.clone.Depth > 0 {
		config = strings.Replace(config, remoteBranches("*"), gitconfig.Quote(remoteBranches(branch)), 1)
	}
	config += gitconfig.Upstream(branch)

	return errors.Join(
		os.WriteFile(filepath.Join(w.gitDir(), "config"), []byte(config), 0o644),
		os.WriteFile(filepath.Join(w.gitDir(), "refs/remotes/origin/HEAD"), []byte("ref: refs/remotes/origin/"+branch+"\n"), 0o644),
	)
}
