package bundle

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/gitversion"
)

// Created describes a bundle that Create has written.
type Created struct {
	Path    string // the bundle file
	Root    string // the top directory of the checkout
	Size    int64  // bytes
	Repo    string // such as acme/api
	SHA     string
	Ref     string // the branch that is checked out
	Message string // the commit's subject line
	Author  string
	Dirty   bool // the commit was created from uncommitted changes
}

// Detached is the ref of a push from a checkout with a detached HEAD.
const Detached = "refs/narwhal/detached"

// Create writes a bundle to scratch, an empty directory that the caller must remove. The bundle contains the commit
// rev of the checkout that contains dir.
//
// If rev is empty, Create bundles the working tree: HEAD if the tree is clean, and otherwise a new commit on top of
// HEAD with all files that are not ignored. The bundle also has the tags in the commit's history and, if the
// pipeline file mentions them, its submodules.
func Create(ctx context.Context, dir, rev, scratch string) (Created, error) {
	source, err := Prepare(ctx, dir, rev, scratch)
	if err != nil {
		return Created{}, err
	}
	created, _, err := source.Write(ctx, nil)
	return created, err
}

// Source is a commit that is ready to be bundled.
type Source struct {
	builder builder
	commit  Created // without Path and Size
}

// Prepare is the first half of Create: it selects or creates the commit.
func Prepare(ctx context.Context, dir, rev, scratch string) (*Source, error) {
	if _, err := gitversion.Find(); err != nil {
		return nil, err
	}
	s := &Source{builder: builder{dir: dir, scratch: scratch}}
	var err error
	if s.commit, err = s.builder.prepare(ctx, rev); err != nil {
		return nil, fmt.Errorf("create bundle: %w", err)
	}
	return s, nil
}

// Repo returns the name of the checkout's repository.
func (s *Source) Repo() string { return s.commit.Repo }

// Write writes the bundle, and replaces the file of an earlier call. It omits the objects of the most useful chain, and
// returns the digests of the bases that the receiver needs. Without a usable chain, the bundle is complete.
func (s *Source) Write(ctx context.Context, chains [][]Base) (_ Created, bases []string, err error) {
	out := s.commit
	out.Path = filepath.Join(s.builder.scratch, "push.bundle")
	if bases, err = s.builder.pack(ctx, out, chains); err != nil {
		return Created{}, nil, fmt.Errorf("create bundle: %w", err)
	}
	info, err := os.Stat(out.Path)
	if err != nil {
		return Created{}, nil, fmt.Errorf("create bundle: %w", err)
	}
	out.Size = info.Size()
	return out, bases, nil
}

// builder holds the state for creating one bundle.
type builder struct {
	dir        string // a directory in the checkout; its top directory after locate
	objects    string // the checkout's object directory
	index      string // its index file
	shallow    string // its list of shallow commits, which may not exist
	scratch    string
	submodules bool // bundle the submodules too
}

// newObjects is the directory for the objects of uncommitted changes.
func (b *builder) newObjects() string { return filepath.Join(b.scratch, "objects") }

// readEnv returns the environment that lets git read the objects of uncommitted changes and ignore replace refs.
func (b *builder) readEnv() []string {
	return []string{alternatesEnv(b.newObjects()), "GIT_NO_REPLACE_OBJECTS=1"}
}

func (b *builder) prepare(ctx context.Context, rev string) (out Created, err error) {
	if err := b.locate(ctx); err != nil {
		return out, err
	}
	head, err := b.resolve(ctx, rev)
	if err != nil {
		return out, err
	}
	if err := os.Mkdir(b.newObjects(), 0o700); err != nil {
		return out, err
	}
	out.Root, out.SHA = b.dir, head
	if rev != "" {
		b.submodules = b.mentionsSubmodules(ctx, head)
	} else {
		b.submodules = b.mentionsSubmodules(ctx, "")
		if out.SHA, err = b.snapshot(ctx, head); err != nil {
			return out, err
		}
	}
	out.Dirty = out.SHA != head
	err = b.describe(ctx, &out)
	return out, err
}

// locate finds the checkout's top directory and git's files.
func (b *builder) locate(ctx context.Context) error {
	text, err := b.git(ctx, nil, "rev-parse", "--show-toplevel", "--git-path", "objects", "--git-path", "index",
		"--git-path", "shallow")
	if err != nil {
		return fmt.Errorf("%s is not a git checkout: %w", b.dir, err)
	}
	lines := strings.Split(text, "\n")
	if len(lines) != 4 {
		return fmt.Errorf("unexpected output from git rev-parse: %q", text)
	}
	// Relative paths start at the physical directory in which git ran.
	ranIn, err := filepath.Abs(b.dir)
	if err == nil {
		ranIn, err = filepath.EvalSymlinks(ranIn)
	}
	if err != nil {
		return err
	}
	for i, path := range lines {
		if !filepath.IsAbs(path) {
			lines[i] = filepath.Join(ranIn, path)
		}
	}
	b.dir, b.objects, b.index, b.shallow = lines[0], lines[1], lines[2], lines[3]
	return nil
}

// resolve returns the commit that rev names, or HEAD if rev is empty. It returns "" for a repository without
// commits.
func (b *builder) resolve(ctx context.Context, rev string) (string, error) {
	if rev == "" {
		sha, err := b.git(ctx, nil, "rev-parse", "--verify", "--quiet", "HEAD^{commit}")
		var exit *exec.ExitError
		if errors.As(err, &exit) && sha == "" {
			return "", nil
		}
		return sha, err
	}
	sha, err := b.git(ctx, nil, "rev-parse", "--verify", "--quiet", "--end-of-options", rev+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("%q is not a commit in this repository", rev)
	}
	return sha, nil
}

// snapshot returns head if the working tree equals it, else a new commit. The new objects and a
// temporary index are written to scratch.
func (b *builder) snapshot(ctx context.Context, head string) (string, error) {
	env, err := b.tempIndex()
	if err != nil {
		return "", err
	}
	tree, err := b.writeTree(ctx, env)
	if err != nil {
		return "", err
	}
	args := []string{"commit-tree", tree, "-m", "uncommitted changes"}
	if head != "" {
		headTree, err := b.git(ctx, nil, "rev-parse", "--verify", head+"^{tree}")
		if err != nil {
			return "", err
		}
		if headTree == tree {
			return head, nil
		}
		args = append(args, "-p", head)
	}
	return b.git(ctx, append(env, b.fallbackIdentity(ctx)...), args...)
}

// writeTree stores the working tree, including uncommitted changes in submodules.
func (b *builder) writeTree(ctx context.Context, env []string) (string, error) {
	if _, err := b.git(ctx, env, "add", "--all", "--", ":/"); err != nil {
		return "", err
	}
	tree, err := b.git(ctx, env, "write-tree")
	if err != nil || !b.submodules {
		return tree, err
	}
	err = b.eachSubmodule(ctx, tree, func(sub *builder, path, pinned string) error {
		sha, err := sub.resolve(ctx, "")
		if err == nil {
			sha, err = sub.snapshot(ctx, sha)
		}
		if err == nil && sha != pinned {
			_, err = b.git(ctx, env, "update-index", "--cacheinfo", "160000,"+sha+","+path)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return b.git(ctx, env, "write-tree")
}

// tempIndex copies the checkout's index, so that git reads only the changed files. It returns the environment that
// selects the copy.
func (b *builder) tempIndex() (env []string, err error) {
	dir, err := os.MkdirTemp(b.scratch, "index-")
	if err != nil {
		return nil, err
	}
	index := filepath.Join(dir, "index")
	err = copyFile(index, b.index)
	if err != nil && !errors.Is(err, os.ErrNotExist) { // a new repository has no index
		return nil, err
	}
	return []string{"GIT_INDEX_FILE=" + index, "GIT_OBJECT_DIRECTORY=" + b.newObjects(), alternatesEnv(b.objects)}, nil
}

// copyFile also copies the modification time. Git rereads any file that is as new as the index, because the file may
// have changed within the same clock tick.
func copyFile(to, from string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, data, 0o600); err != nil {
		return err
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}

// alternatesEnv returns the variable that lets git read another object directory. The path is quoted because a colon
// would be read as a list separator.
func alternatesEnv(objects string) string {
	return `GIT_ALTERNATE_OBJECT_DIRECTORIES="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(objects) + `"`
}

// fallbackIdentity returns an author and committer if the user has not configured any.
func (b *builder) fallbackIdentity(ctx context.Context) (env []string) {
	if _, err := b.git(ctx, nil, "var", "GIT_COMMITTER_IDENT"); err == nil {
		return nil
	}
	return []string{
		"GIT_AUTHOR_NAME=narwhal push", "GIT_AUTHOR_EMAIL=push@localhost",
		"GIT_COMMITTER_NAME=narwhal push", "GIT_COMMITTER_EMAIL=push@localhost",
	}
}

func (b *builder) describe(ctx context.Context, out *Created) error {
	text, err := b.git(ctx, b.readEnv(), "show", "--no-patch", "--no-show-signature", "--encoding=UTF-8",
		"--format=%s%n%an", out.SHA, "--")
	if err != nil {
		return err
	}
	subject, author, _ := strings.Cut(text, "\n")
	out.Message, out.Author = display.Line(subject, display.MaxSubject), display.Line(author, display.MaxAuthor)
	out.Ref = Detached
	if branch, err := b.git(ctx, nil, "symbolic-ref", "--quiet", "HEAD"); err == nil {
		out.Ref = strings.ToValidUTF8(branch, "\ufffd")
	}
	origin, err := b.git(ctx, nil, "config", "--get", "remote.origin.url")
	if err != nil {
		origin = "" // there is no origin
	}
	out.Repo = repoName(origin, b.dir)
	return nil
}

// git runs git with the user's own configuration and returns its output.
func (b *builder) git(ctx context.Context, env []string, args ...string) (string, error) {
	out, err := runGit(ctx, b.dir, env, args)
	return strings.TrimSuffix(out, "\n"), err
}

// isRepoVariable reports whether variable is one of those that git sets to pass its repository to a hook. If they
// were inherited, Create would write to that repository.
func isRepoVariable(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return slices.Contains([]string{
		"GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_PREFIX", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY",
		"GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_SHALLOW_FILE", "GIT_GRAFT_FILE", "GIT_NAMESPACE", "GIT_QUARANTINE_PATH",
	}, name)
}
