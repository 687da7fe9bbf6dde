package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/gitconfig"
)

// maxNesting is the maximum depth of nested submodules.
const maxNesting = 8

// addSubmodules checks out the submodules recursively. Git never contacts a URL that
// submodulePolicy has not accepted.
func (w *workspace) addSubmodules(ctx context.Context) error {
	if w.parent != nil && w.step != nil && w.step.Flat {
		return nil
	}
	if _, err := os.Lstat(filepath.Join(w.dir, ".gitmodules")); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if _, nesting := w.root(); nesting == maxNesting {
		return fmt.Errorf("clone.submodules: more than %d levels: %w", maxNesting, ErrForbidden)
	}
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir}
	// This resolves relative URLs and refuses names that leave .git/modules.
	if err := w.mirror.git.run(ctx, inv, "submodule", "--quiet", "init"); err != nil {
		return localError(err)
	}
	subs, err := w.submodules(ctx, inv)
	if err != nil {
		return err
	}
	for _, sub := range subs {
		err := w.checkPaths(sub, subs)
		if err == nil {
			err = w.addSubmodule(ctx, sub)
		}
		if err != nil {
			return fmt.Errorf("submodule %s: %w", sub.name, err)
		}
	}
	return nil
}

type submodule struct{ name, path, url, sha string }

// root returns the workspace of the repository that is built, and w's depth below it.
func (w *workspace) root() (root *workspace, nesting int) {
	for root = w; root.parent != nil; root = root.parent {
		nesting++
	}
	return root, nesting
}

// checkPaths makes sure that the submodule's git directory and files cannot overwrite anything.
func (w *workspace) checkPaths(sub submodule, all []submodule) error {
	if !fs.ValidPath(sub.name) || sub.name == "." || hasControl(sub.name) {
		return fmt.Errorf("its name is %w; use its path as the name in .gitmodules", ErrInvalid)
	}
	for _, other := range all {
		if other != sub && strings.HasPrefix(strings.ToLower(sub.name)+"/", strings.ToLower(other.name)+"/") {
			return fmt.Errorf("its name is %w next to %q; rename one of them in .gitmodules", ErrInvalid, other.name)
		}
	}
	dir := w.dir
	for part := range strings.SplitSeq(sub.path, "/") {
		dir = filepath.Join(dir, part)
		if info, err := os.Lstat(dir); err != nil || !info.IsDir() {
			return fmt.Errorf("its path %q is not a directory: %w", sub.path, ErrInvalid)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return fmt.Errorf("its path %q is already in use: %w", sub.path, ErrInvalid)
	}
	return nil
}

func (w *workspace) addSubmodule(ctx context.Context, sub submodule) (err error) {
	child := &workspace{
		mirrors: w.mirrors, mirror: w.mirror, clone: w.clone, step: w.step, parent: w,
		dir: filepath.Join(w.dir, sub.path), moduleDir: filepath.Join(w.gitDir(), "modules", sub.name),
	}
	if w.step != nil {
		child.clone.Depth = w.step.Depth
	}
	if w.localDir != "" {
		child.localDir = filepath.Join(w.localDir, sub.path)
	}
	if w.commit.Bundle != "" {
		err = child.createFromBundle(ctx, sub)
	} else {
		err = child.createFromRemote(ctx, sub)
	}
	if err != nil {
		return err
	}
	return child.linkGitDir()
}

// createFromBundle checks out a pushed commit's submodule.
func (w *workspace) createFromBundle(ctx context.Context, sub submodule) error {
	from := w.parent
	history, found := from.mirror.imports.get(from.commit.Bundle)[sub.sha]
	if !found {
		return fmt.Errorf("commit %s was %w in the checkout; run \"git submodule update --init --recursive\" first",
			shortSHA(sub.sha), ErrNotFound)
	}
	w.pushed, w.commit = history, fsm.Commit{SHA: sub.sha, Bundle: from.commit.Bundle}
	return w.create(ctx)
}

// linkGitDir connects a submodule's files and its git directory. The paths are relative, because a
// container sees the workspace at another path.
func (w *workspace) linkGitDir() error {
	toGitDir, errGit := filepath.Rel(w.dir, w.gitDir())
	toFiles, errFiles := filepath.Rel(w.gitDir(), w.dir)
	if err := errors.Join(errGit, errFiles); err != nil {
		return err
	}
	config, err := os.OpenFile(filepath.Join(w.gitDir(), "config"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(config, "[core]\n\tworktree = %s\n", gitconfig.Quote(toFiles))
	return errors.Join(err, config.Close(), os.WriteFile(filepath.Join(w.dir, ".git"), []byte("gitdir: "+toGitDir+"\n"), 0o644))
}

// submodules joins the paths in .gitmodules with the URLs that git has resolved into the configuration. It returns
// only the paths at which the commit has a submodule, because any other path could lead through a symbolic link to
// another job's .git.
func (w *workspace) submodules(ctx context.Context, inv invocation) ([]submodule, error) {
	local, err := w.readConfig(ctx, inv, "--local", `^submodule\..*\.(url|update)$`)
	if err != nil {
		return nil, err
	}
	paths, err := w.readConfig(ctx, inv, "--file="+filepath.Join(inv.workTree, ".gitmodules"), `^submodule\..*\.path$`)
	if err != nil {
		return nil, err
	}
	links, err := w.gitlinks(ctx, inv)
	if err != nil {
		return nil, err
	}
	var subs []submodule
	for _, key := range slices.Sorted(maps.Keys(local)) {
		name, isURL := strings.CutSuffix(strings.TrimPrefix(key, "submodule."), ".url")
		path := filepath.Clean(paths["submodule."+name+".path"])
		if isURL && links[path] != "" && local["submodule."+name+".update"] != "none" {
			subs = append(subs, submodule{name: name, path: path, url: local[key], sha: links[path]})
		}
	}
	return subs, nil
}

// gitlinks returns the commit of each submodule in the index, by path.
func (w *workspace) gitlinks(ctx context.Context, inv invocation) (map[string]string, error) {
	var out bytes.Buffer
	inv.stdout = &out
	if err := w.mirror.git.run(ctx, inv, "ls-files", "--stage", "-z"); err != nil {
		return nil, localError(err)
	}
	links := map[string]string{}
	for entry := range strings.SplitSeq(out.String(), "\x00") {
		if meta, path, found := strings.Cut(entry, "\t"); found && strings.HasPrefix(meta, "160000 ") {
			links[path] = strings.Fields(meta)[1]
		}
	}
	return links, nil
}

func (w *workspace) readConfig(ctx context.Context, inv invocation, source, pattern string) (map[string]string, error) {
	var out bytes.Buffer
	inv.stdout = &out
	err := w.mirror.git.run(ctx, inv, "config", source, "--null", "--get-regexp", pattern)
	if foundNothing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, localError(err)
	}
	found := map[string]string{}
	for entry := range strings.SplitSeq(strings.TrimSuffix(out.String(), "\x00"), "\x00") {
		key, value, _ := strings.Cut(entry, "\n")
		found[key] = value
	}
	return found, nil
}
