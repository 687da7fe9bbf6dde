package pipeline

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// maxChangesSize limits the paths of one Changes, in bytes. It keeps the plans of 256 jobs small.
const maxChangesSize = 512

// Changes records why the path filters of a job and its steps matched a push. If the job does not pass, the next push
// is planned with them, so that the same filters match again.
type Changes struct {
	// Paths has one changed path for each filter that matched.
	Paths []string `json:"paths,omitempty"`
	// All replaces Paths if the changes were unknown or do not fit. Every filter then matches.
	All bool `json:"all,omitempty"`
}

func (c *Changes) add(path string) {
	if c.All || slices.Contains(c.Paths, path) {
		return
	}
	size := len(path)
	for _, p := range c.Paths {
		size += len(p)
	}
	if size > maxChangesSize || !utf8.ValidString(path) { // a plan holds only valid text
		*c = Changes{All: true}
		return
	}
	c.Paths = append(c.Paths, path)
}

// union returns the changes of both c and other. Its size is not limited.
func (c Changes) union(other Changes) Changes {
	paths := slices.Concat(c.Paths, other.Paths)
	slices.Sort(paths)
	return Changes{Paths: slices.Compact(paths), All: c.All || other.All}
}

// sharedChanges returns the pending changes that all instances of decl see: those of an instance that no longer exists,
// and those of each copy of a parallel job, because the next build may split the work differently.
func (decl *jobDecl) sharedChanges(pending map[string]Changes) (shared Changes) {
	for name, changes := range pending {
		if declared, _, _ := strings.Cut(name, " ("); declared != decl.name {
			continue
		}
		if decl.parallel > 0 || !slices.ContainsFunc(decl.instances, func(inst instance) bool { return inst.name == name }) {
			shared = shared.union(changes)
		}
	}
	return shared
}

// pathFilters evaluates the path filters of one job.
type pathFilters struct {
	pending Changes // of earlier pushes
	matched Changes
}

// matchesChanges reports whether a path filter matches the commit's changes or the job's pending ones. It also matches
// once maxGlobWork is exceeded.
func (r *reader) matchesChanges(globs []string, f Facts) bool {
	if !f.ChangedKnown || r.filters.pending.All {
		r.filters.matched = Changes{All: true}
		return true
	}
	size := 0
	for _, g := range globs {
		size += len(g)
	}
	for _, paths := range [][]string{r.filters.pending.Paths, f.Changed} {
		for _, path := range paths {
			if r.globWork += size * (len(path) + 1); r.globWork > maxGlobWork {
				r.filters.matched = Changes{All: true}
				return true
			}
			if matchGlobs(globs, path) {
				r.filters.matched.add(path)
				return true
			}
		}
	}
	return false
}
