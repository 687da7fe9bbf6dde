package bundle

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Base describes a bundle that the cluster stores, and whose objects a later bundle may omit. A chain is a list of
// bases in which each depends only on those before it, so any prefix of a chain is also a chain.
type Base struct {
	Bundle  string   // its SHA-256 digest
	Head    string   // its newest commit, not counting uncommitted changes
	Commits []string // a sample of its commits, including those of submodules
	Tags    []string // the object IDs of its tags
	Shallow []string // the commits whose parents it omits
}

// Base describes the bundle with this header. Head is empty if the bundle records no ancestors, as one from an older
// client does not.
func (h Header) Base(digest string) Base {
	base := Base{Bundle: digest, Head: h.Refs["refs/"+ancestorRefs+"0"]}
	for name, oid := range h.Refs {
		switch _, name := splitRef(name); {
		case strings.HasPrefix(name, ancestorRefs):
			base.Commits = append(base.Commits, oid)
		case strings.HasPrefix(name, tagRefs):
			base.Tags = append(base.Tags, oid)
		case strings.HasPrefix(name, shallowRefs):
			base.Shallow = append(base.Shallow, oid)
		}
	}
	for _, list := range [][]string{base.Commits, base.Tags, base.Shallow} {
		slices.Sort(list)
	}
	return base
}

// BaseHeader returns the encoded header of a complete bundle that can be a base. ancestors has the bundle's commit and
// then its nearest first parents. tags has the object IDs of the tags in its history, by full ref name.
func BaseHeader(ancestors []string, tags map[string]string) string {
	p := packContents{refs: map[string]string{"refs/" + headRef: ancestors[0]}}
	p.sampleAncestors("refs/", ancestors)
	maps.Copy(p.refs, tags)
	return p.header().encode()
}

// treeName returns the revision name of the base's newest tree. Git omits only the files of common ancestors by itself,
// and would send the unchanged files of an amended or rebased commit again.
func (b Base) treeName() string { return b.Head + "^{tree}" }

// omitted lists objects that both the checkout and a chain have. A bundle omits them and everything that they reach.
type omitted struct {
	bases   []string // digests
	commits []string
	others  []string // tags and trees
}

// selectBases selects the chain that has the nearest of the ancestors, or the first of several that are equally near.
func (p *packContents) selectBases(ctx context.Context, repo scratchRepo, ancestors []string) (omitted, error) {
	types, err := repo.objectTypes(ctx, objectNames(p.chains, len(p.refs["refs/"+headRef])))
	if err != nil {
		return omitted{}, err
	}
	var best omitted
	bestDistance := len(ancestors) + 1
	for _, chain := range p.chains {
		common := p.commonObjects(chain, types)
		distance := slices.IndexFunc(ancestors, func(oid string) bool { return slices.Contains(common.commits, oid) })
		if distance < 0 {
			distance = len(ancestors)
		}
		if len(common.bases) > 0 && distance < bestDistance {
			best, bestDistance = common, distance
		}
	}
	return best, nil
}

// objectNames returns the names to look up in the checkout. It skips anything but object IDs of the given length.
func objectNames(chains [][]Base, length int) (names []string) {
	valid := func(oid string) bool { return len(oid) == length && oidPattern.MatchString(oid) }
	for _, base := range slices.Concat(chains...) {
		for _, oid := range slices.Concat(base.Commits, base.Tags, base.Shallow) {
			if valid(oid) {
				names = append(names, oid)
			}
		}
		if valid(base.Head) {
			names = append(names, base.treeName())
		}
	}
	return names
}

// commonObjects returns the objects of a chain that the checkout has. types is the result of objectTypes. The chain ends
// before a shallow base if the checkout has more history, because the base lacks some of what its commits reach here.
func (p *packContents) commonObjects(chain []Base, types map[string]string) (common omitted) {
	deeperHere := func(oid string) bool { return types[oid] != "" && !slices.Contains(p.shallow, oid) }
	var digests []string
	for _, base := range chain {
		if slices.ContainsFunc(base.Shallow, deeperHere) {
			break
		}
		digests = append(digests, base.Bundle)
		for _, oid := range base.Commits {
			if types[oid] == "commit" {
				common.commits, common.bases = append(common.commits, oid), digests
			}
		}
		for _, name := range append(slices.Clone(base.Tags), base.treeName()) {
			if types[name] != "" {
				common.others, common.bases = append(common.others, name), digests
			}
		}
	}
	return common
}
