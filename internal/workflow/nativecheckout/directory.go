package nativecheckout

// This file prepares the directory of a checkout, which may hold an earlier one.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// prepareDir creates the directory or empties it. An earlier checkout from the same remote keeps its objects, its
// configuration, and the refs other than local branches. Without clean, it also keeps its untracked files.
func (c *stepCheckout) prepareDir(ctx context.Context) error {
	gitDir := filepath.Join(c.dir, ".git")
	if info, err := os.Lstat(gitDir); err != nil || !info.IsDir() {
		return emptyDir(c.dir)
	}

	if borrowsObjects(gitDir) { // such as the workspace of narwhal.yml
		if c.clean {
			return emptyDir(c.dir)
		}
		if err := c.removeTrackedFiles(ctx); err != nil {
			return err
		}
		return os.RemoveAll(gitDir)
	}

	if origin, _ := c.git(ctx, "config", "--local", "--get", "remote.origin.url"); origin != c.origin { // it may have none
		return emptyDir(c.dir)
	}
	if err := c.resetRepository(ctx); err != nil {
		c.step.Printf("warning: replacing the earlier checkout: %v", err)
		return emptyDir(c.dir)
	}

	c.reused = true
	return nil
}

// borrowsObjects reports whether a git directory is one of the node's, which reads the objects of a mirror.
func borrowsObjects(gitDir string) bool {
	return isFile(filepath.Join(gitDir, "objects", "info", "alternates"))
}

// resetRepository removes the parts of an earlier checkout that could conflict with this one.
func (c *stepCheckout) resetRepository(ctx context.Context) error {
	for _, lock := range []string{"index.lock", "shallow.lock"} {
		if err := os.RemoveAll(filepath.Join(c.dir, ".git", lock)); err != nil {
			return err
		}
	}

	refs, err := c.git(ctx, "for-each-ref", "--format=%(refname)", branchPrefix, remoteBranchPrefix)
	if err != nil {
		return err
	}

	wanted := localRef(c.ref)
	if c.isShort() {
		wanted = remoteBranchPrefix + c.ref
	}

	commands := [][]string{{"checkout", "--quiet", "--detach"}}
	for ref := range strings.Lines(refs) {
		ref = strings.TrimSuffix(ref, "\n")
		if branch, ok := strings.CutPrefix(ref, branchPrefix); ok {
			commands = append(commands, []string{"branch", "--delete", "--force", "--", branch})
		} else if wanted != "" && (strings.HasPrefix(ref, wanted+"/") || strings.HasPrefix(wanted, ref+"/")) {
			commands = append(commands, []string{"update-ref", "-d", ref})
		}
	}

	if c.clean {
		commands = append(commands, []string{"clean", "-ffdxq"}, []string{"reset", "--quiet", "--hard", "HEAD"})
	}
	return c.gitAll(ctx, commands...)
}

// removeTrackedFiles deletes the files that the index lists, and those of the submodules if the step has any.
func (c *stepCheckout) removeTrackedFiles(ctx context.Context) error {
	emptyTree, err := c.git(ctx, "hash-object", "-t", "tree", os.DevNull)
	var dirs string
	if err == nil && c.submodules { // they are listed first, because git finds them through the index
		dirs, err = c.git(ctx, c.recursive("foreach", `printf '%s\n' "$displaypath"`)...)
	}

	for dir := range strings.SplitSeq(strings.TrimSpace(".\n"+dirs), "\n") {
		if err == nil {
			_, err = c.run(ctx, filepath.Join(c.dir, dir), c.env(), "read-tree", "-u", "--reset", emptyTree)
		}
	}
	if err != nil {
		return fmt.Errorf("remove the tracked files: %w", err)
	}
	return nil
}

// emptyDir makes dir an empty directory. It keeps an existing one, which may be a step's working directory.
func emptyDir(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.MkdirAll(dir, 0o777)
	}
	return emptyExcept(dir)
}

// emptyExcept removes the entries of a directory, except for those with the given names.
func emptyExcept(dir string, names ...string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !slices.Contains(names, e.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
