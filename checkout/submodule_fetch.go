package checkout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/codepr/narwhal/fsm"
)

// createFromRemote checks out a submodule from its remote. It uses no mirror, because a mirror has other branches
// and may have been fetched with other credentials.
func (w *workspace) createFromRemote(ctx context.Context, sub submodule) error {
	if err := w.fetchSubmodule(ctx, sub); err != nil {
		return err
	}
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir}
	if err := w.mirror.git.run(ctx, inv, "read-tree", "-u", "--reset", "--end-of-options", sub.sha+"^{commit}"); err != nil {
		return localError(err)
	}
	return w.addSubmodules(ctx)
}

// fetchSubmodule tries each remote that the policy allows. It uses the credentials of the top-level repository.
func (w *workspace) fetchSubmodule(ctx context.Context, sub submodule) error {
	root, _ := w.root()
	policy := submodulePolicy{origin: root.mirror.remote, repo: root.commit.Repo, protocols: w.mirrors.git.protocols(ctx),
		hosts: w.mirrors.cfg.SubmoduleHosts}
	remotes, err := policy.remotes(sub.url)
	if err != nil {
		return err
	}
	var first error
	for _, r := range remotes {
		r.superproject = policy.origin.url
		w.commit = fsm.Commit{CloneURL: r.url, SHA: sub.sha}
		err := w.fetchPinned(ctx, r)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
		if err := os.RemoveAll(w.gitDir()); err != nil {
			return err
		}
	}
	return fmt.Errorf("fetch commit %s: %w", shortSHA(sub.sha), first)
}

// fetchPinned creates the submodule's git directory with the commit, its history up to
// clone.depth, and the tags that point into that history.
func (w *workspace) fetchPinned(ctx context.Context, r remote) error {
	write := func(name, text string) error {
		return os.WriteFile(filepath.Join(w.gitDir(), name), []byte(text), 0o644)
	}
	err := errors.Join(
		os.MkdirAll(filepath.Join(w.gitDir(), "objects"), 0o755), os.MkdirAll(filepath.Join(w.gitDir(), "refs"), 0o755),
		write("config", w.config()), write("HEAD", "ref: refs/heads/main\n"),
	)
	if err != nil {
		return err
	}
	args := []string{"fetch", "--quiet", "--no-write-fetch-head", "--no-auto-maintenance", "--no-recurse-submodules"}
	if w.clone.Depth > 0 {
		args = append(args, "--depth="+strconv.Itoa(w.clone.Depth))
	} else {
		args = append(args, "--update-shallow") // the remote itself may be shallow
	}
	// git follows tags only if the refspec has a destination.
	args = append(args, "--end-of-options", r.url, w.commit.SHA+":refs/narwhal/pinned")
	if err := w.mirror.git.run(ctx, invocation{gitDir: w.gitDir(), remote: &r}, args...); err != nil {
		return err
	}
	return errors.Join(write("HEAD", w.commit.SHA+"\n"), os.RemoveAll(filepath.Join(w.gitDir(), "refs", "narwhal")))
}
