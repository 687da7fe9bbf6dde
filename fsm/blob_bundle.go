package fsm

import (
	"iter"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// SupportsBundleBases reports whether the state version has Commit.BundleBases.
func (s *State) SupportsBundleBases() bool { return s.version >= stateversion.Reuse }

// Bundles yields the bundles that a pushed commit needs: its bases, and then its own. Their sizes are not recorded.
func (c Commit) Bundles() iter.Seq[Blob] {
	return func(yield func(Blob) bool) {
		for _, base := range c.BundleBases {
			if !yield(base) {
				return
			}
		}
		if c.Bundle != "" {
			yield(Blob{Digest: c.Bundle, Holders: c.Holders})
		}
	}
}

// withBundleHolders returns a copy of c in which a bundle has new holders. found is false if c does not need the bundle.
func (c Commit) withBundleHolders(digest string, holders []NodeID) (_ Commit, found bool) {
	if c.Bundle == digest {
		c.Holders, found = slices.Clone(holders), true
	}
	for i, base := range c.BundleBases {
		if base.Digest == digest {
			c.BundleBases = slices.Clone(c.BundleBases)
			c.BundleBases[i].Holders, found = slices.Clone(holders), true
		}
	}
	return c, found
}

// yieldBundles yields the bundles of a build's or a schedule's commit. It returns false if yield does.
func yieldBundles(yield func(BlobRef, Blob) bool, build BuildID, c *Commit) bool {
	for b := range c.Bundles() {
		if !yield(BlobRef{Kind: BlobBundle, Job: JobID{Build: build}}, b) {
			return false
		}
	}
	return true
}
