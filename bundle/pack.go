package bundle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxRefs keeps a bundle's header below maxHeaderLines. If there are more refs, the oldest tags are omitted.
const maxRefs = 8_000

// packContents collects the contents of a bundle from a checkout and its submodules.
type packContents struct {
	refs       map[string]string // object IDs by name, without "refs/"
	shallow    []string
	objectDirs []string // object directories
}

// pack writes the bundle from a temporary repository that uses the checkout's objects as alternates. Git creates a
// bundle from refs, and no ref may be added to the checkout itself.
func (b *builder) pack(ctx context.Context, sha, file string) error {
	p := packContents{refs: map[string]string{}, objectDirs: []string{b.newObjects()}}
	if err := p.add(ctx, b, sha, ""); err != nil {
		return err
	}
	format, err := b.git(ctx, nil, "rev-parse", "--show-object-format")
	if err != nil {
		return err
	}
	gitDir, bare := filepath.Join(b.scratch, "git"), builder{dir: b.scratch}
	env := []string{"GIT_DEFAULT_REF_FORMAT=files"} // for packed-refs
	if _, err := bare.git(ctx, env, "init", "--quiet", "--bare", "--template=", "--object-format="+format, gitDir); err != nil {
		return err
	}
	var refs []string
	for _, name := range slices.Sorted(maps.Keys(p.refs)) {
		refs = append(refs, p.refs[name]+" refs/"+name)
	}
	for name, lines := range map[string][]string{"objects/info/alternates": p.objectDirs, "packed-refs": refs, "shallow": p.shallow} {
		if len(lines) == 0 {
			continue
		}
		if err := os.WriteFile(filepath.Join(gitDir, name), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			return err
		}
	}
	_, err = bare.git(ctx, nil, "--git-dir="+gitDir, "bundle", "create", "--quiet", file, "--glob=refs/*")
	if err != nil && b.isPartial(ctx) {
		return fmt.Errorf("this is a partial clone that lacks part of its history; use a full or a shallow clone: %w", err)
	}
	return err
}

// isPartial reports whether the checkout was cloned with --filter.
func (b *builder) isPartial(ctx context.Context) bool {
	_, err := b.git(ctx, nil, "config", "--get-regexp", `^remote\..*\.promisor$`, "true")
	return err == nil
}

// add adds a commit from b's checkout, with its tags and submodules. prefix is prepended to the names of its refs.
func (p *packContents) add(ctx context.Context, b *builder, sha, prefix string) error {
	p.refs[prefix+headRef] = sha
	p.objectDirs = append(p.objectDirs, b.objects)
	boundary, err := b.shallowBoundary(ctx, sha)
	if err != nil {
		return err
	}
	p.shallow = append(p.shallow, boundary...)
	for _, oid := range boundary {
		p.refs[prefix+shallowRefs+oid] = oid
	}
	tags, err := b.git(ctx, b.readEnv(), "for-each-ref", "--merged="+sha, "--sort=-creatordate",
		"--format=%(objectname) %(refname:lstrip=2)", "refs/tags/")
	if err != nil {
		return err
	}
	for line := range strings.SplitSeq(tags, "\n") {
		if oid, name, found := strings.Cut(line, " "); found && len(p.refs) < maxRefs {
			p.refs[prefix+tagRefs+name] = oid
		}
	}
	return b.eachSubmodule(ctx, sha, func(sub *builder, _, pinned string) error {
		if _, err := sub.git(ctx, sub.readEnv(), "cat-file", "-e", pinned); err != nil {
			return nil //nolint:nilerr // a job that needs the submodule reports that it is missing
		}
		return p.add(ctx, sub, pinned, submoduleRefs+pinned+"/")
	})
}

// shallowBoundary returns the ancestors of sha whose parents a shallow clone lacks.
func (b *builder) shallowBoundary(ctx context.Context, sha string) ([]string, error) {
	data, err := os.ReadFile(b.shallow)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	roots, err := b.git(ctx, b.readEnv(), "rev-list", "--max-parents=0", sha, "--")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(strings.Fields(roots), func(oid string) bool { return !strings.Contains(string(data), oid) }), nil
}

// mentionsSubmodules reports whether the pipeline file contains the word "submodules". Submodules can be large, so
// they are bundled only in that case. An empty sha means the working tree.
func (b *builder) mentionsSubmodules(ctx context.Context, sha string) bool {
	args := []string{"grep", "--quiet", "-e", "submodules", sha}
	if sha == "" {
		args = []string{"grep", "--quiet", "--untracked", "-e", "submodules"}
	}
	_, err := b.git(ctx, nil, append(args, "--", ":(top,glob)*narwhal.y*ml")...)
	return err == nil
}

// eachSubmodule calls visit for each submodule of a tree or commit that is checked out.
func (b *builder) eachSubmodule(ctx context.Context, tree string, visit func(sub *builder, path, pinned string) error) error {
	if !b.submodules {
		return nil
	}
	entries, err := b.git(ctx, b.readEnv(), "ls-tree", "-r", "-z", tree)
	if err != nil {
		return err
	}
	for entry := range strings.SplitSeq(entries, "\x00") {
		rest, isSubmodule := strings.CutPrefix(entry, "160000 commit ")
		if !isSubmodule {
			continue
		}
		pinned, path, _ := strings.Cut(rest, "\t")
		sub := &builder{dir: filepath.Join(b.dir, path), scratch: b.scratch, submodules: true}
		if _, err := os.Lstat(filepath.Join(sub.dir, ".git")); err != nil {
			continue
		}
		err := sub.locate(ctx)
		if err == nil {
			err = visit(sub, path, pinned)
		}
		if err != nil {
			return fmt.Errorf("submodule %s: %w", path, err)
		}
	}
	return nil
}
