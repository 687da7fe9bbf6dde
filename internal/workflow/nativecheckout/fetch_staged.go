package nativecheckout

// This file fetches from a staged checkout, as if that were the remote.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/lib/filetree"
)

// fetchStaged fetches from the staged checkout. The result has its own objects, so it also works in an image or in another
// container. The fetch has no filter, because a later command may be unable to get the omitted objects.
func (c *stepCheckout) fetchStaged(ctx context.Context, temp string) (err error) {
	remote, err := os.MkdirTemp(temp, "checkout-") // git rejects a remote that belongs to another user
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(remote)) }()

	if err := c.writeRemote(remote); err != nil {
		return fmt.Errorf("read the staged checkout: %w", err)
	}

	// The tag of a rollback or an upload may point to another commit.
	if ref := c.stagedRef(); (c.rule.Fixed || c.keepsCommit) && !c.follows && strings.HasPrefix(ref, tagPrefix) {
		if sha, _ := c.run(ctx, remote, c.env(), "--git-dir=.", "rev-parse", ref+"^{commit}"); sha != c.staged.SHA {
			if err := writeFiles(remote, map[string]string{ref: c.staged.SHA}); err != nil {
				return err
			}
		}
	}

	switch {
	case c.depth == 0 && isFile(filepath.Join(remote, "shallow")): // the real remote, or an upload, lacks history
		return c.fetchFrom(ctx, remote, c.refspecs(), "--update-shallow")
	case c.reused || c.followsTags():
		return c.fetchFrom(ctx, remote, c.refspecs())
	case c.needsOnlyPacks():
		return c.fetchFromPacks(ctx)
	}
	return c.fetchWithoutTransfer(ctx, remote)
}

// fetchWithoutTransfer fills a new repository from a local remote. It borrows the remote's objects for the fetch, and then
// packs those that it needs. A transfer would unpack and hash each object again, which takes up to five times as long.
// Copying the mirror's packs would also copy the commits of forks and of deleted branches.
func (c *stepCheckout) fetchWithoutTransfer(ctx context.Context, remote string) (err error) {
	alternates := filepath.Join(c.dir, ".git", "objects", "info", "alternates")
	if err := os.WriteFile(alternates, []byte(filepath.Join(remote, "objects")+"\n"), 0o666); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(alternates)) }()

	if err := c.fetchFrom(ctx, remote, c.refspecs()); err != nil {
		return err
	}

	kept, err := c.adoptPacks()
	if err != nil {
		return err
	}

	repack := append([]string{"repack", "-a", "-d", "-n", "-q", "--window=0"}, kept...)
	if c.commit == "" {
		return c.gitAll(ctx, repack)
	}

	return c.withCommitRef(ctx, repack)
}

// withCommitRef runs a command while a ref points to the request's commit, which may be on no other.
func (c *stepCheckout) withCommitRef(ctx context.Context, command []string) error {
	const ref = "refs/staged"
	return c.gitAll(ctx, []string{"update-ref", ref, c.commit}, command, []string{"update-ref", "-d", ref})
}

// quickPacking makes git search for no new deltas, and compress little. The pack does not cross a network.
const quickPacking = "\n[pack]\n\twindow = 0\n\tcompression = 1\n"

// writeRemote fills dir with a repository that has the objects of the staged checkout, under the remote's names.
func (c *stepCheckout) writeRemote(dir string) error {
	from := filepath.Join(c.stagedDir, ".git")
	for _, name := range []string{"HEAD", "config", "objects", "refs", "shallow"} {
		if _, err := os.Lstat(filepath.Join(from, name)); err != nil {
			continue
		}
		if err := filetree.Copy(filepath.Join(from, name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}

	if err := editFile(filepath.Join(dir, "config"), func(old string) string { return old + quickPacking }); err != nil {
		return err
	}

	data, err := os.ReadFile(filepath.Join(from, "packed-refs"))
	if err != nil {
		return err
	}
	packed := strings.ReplaceAll(string(data), " "+remoteBranchPrefix, " "+branchPrefix) // this keeps the order
	files := map[string]string{"packed-refs": packed}

	// The node has no refs of pull requests, forks and uploads, and the remote may have deleted the build's tag.
	ref := c.stagedRef()
	isListedTag := strings.HasPrefix(ref, tagPrefix) && strings.Contains(packed, " "+ref+"\n")
	if ref != "" && !isListedTag && (c.commit == "" || !strings.HasPrefix(ref, branchPrefix)) {
		files[ref] = c.staged.SHA
	}
	return writeFiles(dir, files)
}

// stagedRef returns the full name of the request's ref, or "".
func (c *stepCheckout) stagedRef() string {
	switch ownRef := c.step.GitHub.Get("ref").String(); {
	case !c.isShort():
		return c.ref
	case c.staged.Resolved != "":
		return c.staged.Resolved
	case c.names(ownRef):
		return ownRef
	}
	return branchPrefix + c.ref
}
