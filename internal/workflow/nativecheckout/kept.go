package nativecheckout

// This file has the shortcuts for a large checkout. See package keptcheckout.

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/lib/filetree"
)

// adoptPacks moves the node's packs of the commit, if there are any, into the repository. It returns the options with
// which git repack leaves them alone.
func (c *stepCheckout) adoptPacks() (options []string, err error) {
	from := filepath.Join(c.stagedDir, ".git", keptcheckout.PacksDir)
	files, _ := os.ReadDir(from) // a small checkout has none
	for _, file := range files {
		_, name, _ := strings.Cut(file.Name(), "-")
		name = "pack-" + name
		if err := filetree.MoveFile(filepath.Join(from, file.Name()), filepath.Join(c.dir, ".git", "objects", "pack", name)); err != nil {
			return nil, err
		}

		if strings.HasSuffix(name, ".pack") {
			options = append(options, "--keep-pack="+name)
		}
	}
	return options, nil
}

// needsOnlyPacks reports whether the node has packs with all objects that the request fetches.
func (c *stepCheckout) needsOnlyPacks() bool {
	_, err := os.Lstat(filepath.Join(c.stagedDir, ".git", keptcheckout.PacksDir))
	specs := c.refspecs()
	isOnlyCommit := len(specs) == 1 && strings.HasPrefix(strings.TrimPrefix(specs[0], "+"), c.staged.SHA)
	return err == nil && c.depth == 1 && c.commit == c.staged.SHA && isOnlyCommit
}

// fetchFromPacks has the result of fetchWithoutTransfer, but git visits no object besides the commit.
func (c *stepCheckout) fetchFromPacks(ctx context.Context) error {
	if _, err := c.adoptPacks(); err != nil {
		return err
	}
	if err := writeFiles(filepath.Join(c.dir, ".git"), map[string]string{"shallow": c.commit}); err != nil {
		return err
	}
	return c.withCommitRef(ctx, []string{"fetch", "--quiet", "--no-tags", "--no-recurse-submodules", ".", c.refspecs()[0]})
}

// mayAdoptFiles reports whether the staged index will be right for all files below the top level after they have been moved,
// and whether git checkout has nothing else to do.
func (c *stepCheckout) mayAdoptFiles(ctx context.Context) bool {
	var from, to unix.Stat_t
	isRenamed := unix.Stat(c.stagedDir, &from) == nil && unix.Stat(c.dir, &to) == nil && from.Dev == to.Dev
	isPlain := !c.reused && !c.lfs && !c.submodules && len(c.sparse) == 0
	if !c.mounted || !isRenamed || !isPlain {
		return false
	}

	hook, err := c.git(ctx, "rev-parse", "--git-path", "hooks/post-checkout")
	if !filepath.IsAbs(hook) {
		hook = filepath.Join(c.dir, hook)
	}
	// A relative core.hooksPath can name a directory of the commit.
	return err == nil && !isFile(hook) && !isFile(strings.Replace(hook, c.dir, c.stagedDir, 1))
}

// adoptFiles has the result of checkOutFiles, but does not examine each file. It returns keptcheckout.ErrUnsuitable, and
// changes nothing, if the checkout is small.
func (c *stepCheckout) adoptFiles(ctx context.Context, t target) error {
	index, err := keptcheckout.ReadIndex(c.stagedDir, t.sha)
	if err != nil {
		return err
	}
	if err := errors.Join(emptyExcept(filepath.Join(c.stagedDir, ".git"), "index"), filetree.Move(c.stagedDir, c.dir)); err != nil {
		return err
	}
	if err := index.MovedTo(c.dir); err != nil {
		return err
	}

	const reason = "checkout"
	if t.branch == "" {
		return c.gitAll(ctx, []string{"update-ref", "--no-deref", "-m", reason, "HEAD", t.sha})
	}
	return c.gitAll(ctx,
		[]string{"branch", "--quiet", "--", t.branch, t.start}, []string{"symbolic-ref", "-m", reason, "HEAD", branchPrefix + t.branch})
}
