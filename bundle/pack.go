package bundle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxRefs keeps a bundle's header below maxHeaderLines. If there are more refs, the oldest tags are omitted.
	maxRefs = 8_000
	// maxNeeds limits the prerequisites in a header, for the same reason.
	maxNeeds = 1_000
	// maxAncestor is the distance of the oldest ancestor that a header records.
	maxAncestor = 1024
)

// packContents collects the contents of a bundle from a checkout and its submodules.
type packContents struct {
	refs       map[string]string // object IDs by full ref name
	shallow    []string          // the commits whose parents the checkouts lack
	objectDirs []string
	chains     [][]Base
}

// pack writes the bundle of a commit to out.Path, and returns the digests of its bases. It does not use `git bundle`,
// which omits the refs whose objects are in a base, and refuses to write an empty pack.
func (b *builder) pack(ctx context.Context, out Created, chains [][]Base) (bases []string, err error) {
	p := packContents{refs: map[string]string{}, objectDirs: []string{b.newObjects()}, chains: chains}
	ancestors, err := p.add(ctx, b, out.SHA, "refs/", out.Dirty)
	if err != nil {
		return nil, err
	}
	header := p.header()
	repo, err := newScratchRepo(b.scratch, header.Hash, p.objectDirs, p.shallow)
	if err != nil {
		return nil, err
	}
	omit, err := p.selectBases(ctx, repo, ancestors)
	if err != nil {
		return nil, err
	}
	header.Needs = omit.commits[:min(len(omit.commits), maxNeeds)]
	revisions := slices.Sorted(maps.Values(p.refs))
	for _, oid := range slices.Concat(omit.commits, omit.others) {
		revisions = append(revisions, "^"+oid)
	}
	err = repo.writeBundle(ctx, out.Path, header, revisions)
	if err != nil && b.isPartial(ctx) {
		err = fmt.Errorf("this is a partial clone that lacks part of its history; use a full or a shallow clone: %w", err)
	}
	return omit.bases, err
}

func (p *packContents) header() Header {
	if len(p.refs["refs/"+headRef]) == 64 {
		return Header{Hash: "sha256", Refs: p.refs}
	}
	return Header{Hash: "sha1", Refs: p.refs}
}

// isPartial reports whether the checkout was cloned with --filter.
func (b *builder) isPartial(ctx context.Context) bool {
	_, err := b.git(ctx, nil, "config", "--get-regexp", `^remote\..*\.promisor$`, "true")
	return err == nil
}

// add adds a commit from b's checkout, with its tags and submodules. prefix is prepended to the names of its refs. It
// returns the commit and its nearest first parents, without the commit if that was created from uncommitted changes.
func (p *packContents) add(ctx context.Context, b *builder, sha, prefix string, dirty bool) ([]string, error) {
	p.refs[prefix+headRef] = sha
	p.objectDirs = append(p.objectDirs, b.objects)
	shallow, err := p.addShallow(ctx, b, sha, prefix)
	if err != nil {
		return nil, err
	}
	ancestors, err := p.addAncestors(ctx, b, sha, prefix, dirty)
	if err != nil {
		return nil, err
	}
	var reachable map[string]bool
	if !shallow {
		reachable = reachableTags(p.chains, ancestors)
	}
	tags, err := b.mergedTags(ctx, sha, reachable)
	if err != nil {
		return nil, err
	}
	for _, tag := range tags {
		if len(p.refs) < maxRefs {
			p.refs[prefix+strings.TrimPrefix(tag.name, "refs/")] = tag.oid
		}
	}
	return ancestors, b.eachSubmodule(ctx, sha, func(sub *builder, _, pinned string) error {
		if _, err := sub.git(ctx, sub.readEnv(), "cat-file", "-e", pinned); err != nil {
			return nil //nolint:nilerr // a job that needs the submodule reports that it is missing
		}
		_, err := p.add(ctx, sub, pinned, "refs/"+submoduleRefs+pinned+"/", false)
		return err
	})
}

// addShallow records the ancestors of sha whose parents the checkout lacks. It reports whether the checkout is shallow.
func (p *packContents) addShallow(ctx context.Context, b *builder, sha, prefix string) (bool, error) {
	data, err := os.ReadFile(b.shallow)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	roots, err := b.git(ctx, b.readEnv(), "rev-list", "--max-parents=0", sha, "--")
	if err != nil {
		return false, err
	}
	for oid := range strings.FieldsSeq(roots) {
		if strings.Contains(string(data), oid) {
			p.refs[prefix+shallowRefs+oid] = oid
		}
	}
	p.shallow = append(p.shallow, strings.Fields(string(data))...)
	return true, nil
}

// addAncestors records a sample of the commit's first parents. A later push can then use this bundle as a base even if
// its checkout lacks the commit itself.
func (p *packContents) addAncestors(ctx context.Context, b *builder, sha, prefix string, dirty bool) ([]string, error) {
	args := []string{"rev-list", "--first-parent", "--max-count=" + strconv.Itoa(maxAncestor+1)}
	if dirty {
		args = append(args, "--skip=1")
	}
	text, err := b.git(ctx, b.readEnv(), append(args, sha, "--")...)
	ancestors := strings.Fields(text)
	p.sampleAncestors(prefix, ancestors)
	return ancestors, err
}

func (p *packContents) sampleAncestors(prefix string, ancestors []string) {
	for n := 0; n < len(ancestors) && len(p.refs) < maxRefs; n = max(1, 2*n) {
		p.refs[prefix+ancestorRefs+strconv.Itoa(n)] = ancestors[n]
	}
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
