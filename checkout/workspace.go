package checkout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/lib/gitconfig"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// Checkout creates a workspace in the empty directory dir, from a commit that Ensure has fetched. The workspace has
// the commit's files and a .git directory that uses the mirror's objects as an alternate. Its origin is the clone
// URL, and its HEAD is detached at the commit. With clone.Skip, dir stays empty. After an error, the caller must
// discard dir.
func (s *Mirrors) Checkout(ctx context.Context, c fsm.Commit, clone pipeline.Clone, dir string) error {
	if clone.Skip {
		return nil
	}
	return s.createWorkspace(ctx, workspace{commit: c, clone: clone, dir: dir})
}

// createWorkspace creates a top-level workspace. It sets the fields that depend on the mirror.
func (s *Mirrors) createWorkspace(ctx context.Context, w workspace) error {
	c, clone := w.commit, w.clone
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return markPermanent(err)
	}

	w.mirrors = s
	w.mirror = m.workspaceStore(ctx, c, clone.Depth)
	if c.Bundle != "" {
		w.localDir, w.pushed = s.cfg.Home, m.imports.get(c.Bundle)[""]
	}
	if clone.LFS && w.localDir == "" {
		if _, err := exec.LookPath("git-lfs"); err != nil {
			return markPermanent(ErrNoLFS)
		}
	}

	if kept := keptcheckout.From(ctx); kept != "" && !clone.LFS && !clone.Submodules {
		err = w.createWithKept(ctx, kept)
	} else {
		err = w.create(ctx)
	}
	if err != nil && m.repairStore(ctx, w.mirror, c) {
		w.mirror = m
		if err = w.clear(); err == nil {
			err = w.create(ctx)
		}
	}
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return markPermanent(fmt.Errorf("check out %s of %s: %w", shortSHA(c.SHA), c.Repo, err))
	}
	return nil
}

// workspace is a workspace under construction. No step has run in it yet, so it is safe to run git there.
type workspace struct {
	mirrors  *Mirrors
	mirror   *mirror // the top-level repository's mirror or its shallow store, also in a submodule
	commit   fsm.Commit
	clone    pipeline.Clone
	dir      string
	localDir string  // the local checkout that the commit was pushed from, or empty
	pushed   history // tags and shallow commits, if the commit comes from a bundle

	step *jobspec.Checkout // set by Stage

	// Set for a submodule.
	parent    *workspace
	moduleDir string // its git directory, inside the parent's
}

func (w *workspace) gitDir() string { return cmp.Or(w.moduleDir, filepath.Join(w.dir, ".git")) }

// clear removes the files of a failed checkout.
func (w *workspace) clear() error {
	entries, err := os.ReadDir(w.dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(w.dir, e.Name())))
	}
	return err
}

// create writes the git directory directly, which avoids the several processes of `git init` and `git clone`. Unless
// the tree is plain, one git process then writes the index and the files.
func (w *workspace) create(ctx context.Context) error {
	if err := w.writeGitDir(ctx); err != nil {
		return err
	}
	return w.writeFiles(ctx)
}

func (w *workspace) writeFiles(ctx context.Context) error {
	plain, err := w.writePlain(ctx)
	if err != nil {
		return err
	}
	if !plain {
		if err := w.readTree(ctx, w.commit.SHA); err != nil {
			return err
		}
	}
	switch {
	case w.clone.LFS && w.localDir != "":
		err = w.copyLFS(ctx)
	case w.clone.LFS && w.parent == nil:
		err = w.pullLFS(ctx, w.mirror.remote)
	}
	if err != nil || !w.clone.Submodules {
		return err
	}
	return w.addSubmodules(ctx)
}

// localError removes ErrTransport, the default classification, from the error of a git command that did not use the
// network.
func localError(err error) error {
	var gitErr *gitError
	if errors.As(err, &gitErr) && errors.Is(gitErr.kind, ErrTransport) {
		return fmt.Errorf("git %s: %s", gitErr.subcommand, gitErr.stderr)
	}
	return err
}

func (w *workspace) writeGitDir(ctx context.Context) error {
	boundary, visible, err := w.shallow(ctx)
	if err != nil {
		return err
	}
	packed, err := w.packedRefs(ctx, visible)
	if err != nil {
		return err
	}
	files := map[string]string{
		"HEAD":                    w.commit.SHA + "\n",
		"config":                  w.config(),
		"objects/info/alternates": filepath.Join(w.mirror.dir, "objects") + "\n",
		"packed-refs":             packed,
	}
	if len(boundary) > 0 { // even an empty file marks the repository as shallow
		files["shallow"] = strings.Join(boundary, "\n") + "\n"
	}
	for _, d := range []string{"objects/info", "refs"} {
		if err := os.MkdirAll(filepath.Join(w.gitDir(), d), 0o755); err != nil {
			return err
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(w.gitDir(), name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// config returns the workspace's git configuration. The only external input is the URL, which parseRemote has
// validated.
func (w *workspace) config() string {
	var b strings.Builder
	version := 0
	if w.mirror.Hash == "sha256" {
		version = 1
	}
	fmt.Fprintf(&b, "[core]\n\trepositoryformatversion = %d\n\tbare = false\n\tlogallrefupdates = true\n", version)
	if version == 1 {
		b.WriteString("[extensions]\n\tobjectFormat = sha256\n")
	}
	if w.commit.CloneURL != "" {
		fmt.Fprintf(&b, "[remote \"origin\"]\n\turl = %s\n\tfetch = +refs/heads/*:refs/remotes/origin/*\n",
			gitconfig.Quote(w.commit.CloneURL))
	}
	return b.String()
}

// packedRefs returns the branches and tags as git clone would leave them. The commit's own branch
// points to the commit, even if it has moved on the server. With clone.depth, the workspace has
// only that branch and the tags of the visible commits.
func (w *workspace) packedRefs(ctx context.Context, visible map[string]bool) (string, error) {
	overrides := map[string]string{}
	if branch := w.commit.Branch(); branch != "" {
		overrides["refs/remotes/origin/"+branch] = w.commit.SHA
	}
	if c := w.commit; c.Bundle != "" && c.Base != "" && c.Before != "" && c.Base != c.Branch() && w.clone.Depth == 0 {
		base := "refs/remotes/origin/" + c.Base // of a simulated pull request
		if err := errors.Join(checkRef(base), checkSHA(c.Before)); err != nil {
			return "", err
		}
		overrides[base] = c.Before
	}

	known := w.pushed.tags
	var err error
	switch {
	case w.mirror.parent != nil:
		known, err = w.mirror.visibleTags(ctx, visible)
	case w.commit.Bundle == "":
		known, err = w.mirror.clonedRefs(ctx)
	}
	if err != nil {
		return "", err
	}
	if w.clone.Depth > 0 {
		known = slices.DeleteFunc(slices.Clone(known), func(r ref) bool {
			return r.name != w.commit.Ref && (!visible[r.target] || !strings.HasPrefix(r.name, "refs/tags/"))
		})
	}
	return packRefs(known, overrides), nil
}

// shallow returns the commits whose parents are omitted, because of clone.depth, or because the
// commit is from a shallow clone or a shallow remote. With clone.depth it also returns the visible commits.
func (w *workspace) shallow(ctx context.Context) (boundary []string, visible map[string]bool, err error) {
	partial := w.mirror.isPartial()
	if w.clone.Depth <= 0 && !partial {
		return w.pushed.shallow, nil, nil
	}
	level, visible := []string{w.commit.SHA}, map[string]bool{w.commit.SHA: true}
	for depth := 1; len(level) > 0; depth++ {
		var next []string
		for _, sha := range level {
			parents, err := w.mirror.parents(ctx, sha)
			var missing []string
			if err == nil && partial {
				missing, err = w.mirror.missingObjects(ctx, parents)
			}
			if err != nil {
				return nil, nil, err
			}
			omitted := depth == w.clone.Depth || len(missing) > 0 || slices.Contains(w.pushed.shallow, sha)
			if len(parents) > 0 && omitted {
				boundary = append(boundary, sha)
				continue
			}
			for _, p := range parents {
				if !visible[p] {
					visible[p] = true
					next = append(next, p)
				}
			}
		}
		level = next
	}
	return boundary, visible, nil
}
