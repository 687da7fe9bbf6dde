package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// maxChangesSize limits the paths of one Changes, in bytes. It keeps the plans of 256 jobs small.
const maxChangesSize = 512

// Changes records why the path filters of a job and its steps matched a push or a pull request. A retry is planned
// with them, and so is the next push if the job does not pass, so that the same filters match again.
type Changes struct {
	// Paths has one changed path for each filter that matched.
	Paths []string `json:"paths,omitempty"`
	// All replaces Paths if the changes were unknown or do not fit. Every filter then matches.
	All bool `json:"all,omitempty"`
	// Steps holds the changes that only the filters of one step see, by the name of the step.
	Steps map[string]Changes `json:"steps,omitempty" since:"12" optional:"true"`
	// Rerun is set only in Facts.Pending. It means that the job's own filters must not skip it.
	Rerun bool `json:"rerun,omitempty" since:"12" optional:"true"`
	// Postponed means that another condition has skipped the job. Once that holds, the changes also start its workflow or
	// its dependencies.
	Postponed bool `json:"postponed,omitempty" since:"12" optional:"true"`
	// Awaits names a dependency of a postponed job. The job stays postponed while a condition skips that one.
	Awaits string `json:"awaits,omitempty" since:"12" optional:"true"`
	// Unchecked means that the job is not for pushes to this branch, so its filters have not seen the changes.
	Unchecked bool `json:"unchecked,omitempty" since:"12" optional:"true"`
	// Unrelated means that no filter has matched a change of the push itself. Unlike Carried, it is also set for a rerun.
	Unrelated bool `json:"unrelated,omitempty" since:"12" optional:"true"`
	// Carried means that only the changes of earlier pushes have matched. A pass for one of those can then settle them.
	Carried bool `json:"carried,omitempty" since:"12" optional:"true"`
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
		c.setAll()
		return
	}
	c.Paths = append(c.Paths, path)
}

func (c Changes) hasMatch() bool { return c.All || len(c.Paths) > 0 }

func (c *Changes) setAll() { c.Paths, c.All = nil, true }

// Union returns the changes of both c and other. Its size is not limited.
func (c Changes) Union(other Changes) Changes {
	paths := slices.Concat(c.Paths, other.Paths)
	slices.Sort(paths)

	steps := maps.Clone(c.Steps)
	for name, changes := range other.Steps {
		if steps == nil {
			steps = make(map[string]Changes)
		}
		steps[name] = steps[name].Union(changes)
	}
	return Changes{
		Paths: slices.Compact(paths), All: c.All || other.All, Steps: steps,
		Rerun: c.Rerun || other.Rerun, Postponed: c.Postponed || other.Postponed, Awaits: cmp.Or(c.Awaits, other.Awaits),
	}
}

// sharedChanges returns the pending changes that all instances of decl see: those of an instance that no longer exists,
// and those of each copy of a parallel job, because the next build may split the work differently.
func (decl *jobDecl) sharedChanges(pending map[string]Changes) (shared Changes) {
	for name, changes := range pending {
		if declared, _, _ := strings.Cut(name, " ("); declared != decl.name {
			continue
		}
		if decl.parallel > 0 || !slices.ContainsFunc(decl.instances, func(inst instance) bool { return inst.name == name }) {
			shared = shared.Union(changes)
		}
	}
	return shared
}

// pendingChanges returns the pending changes of one instance of decl. shared is the result of sharedChanges.
func (decl *jobDecl) pendingChanges(name string, shared Changes, pending map[string]Changes) Changes {
	own, isKnown := pending[name]
	if !isKnown && decl.parallel > 0 { // the number of copies may have changed
		for other := range pending {
			isKnown = isKnown || other == decl.name || strings.HasPrefix(other, decl.name+" (")
		}
	}
	if !isKnown {
		own = pending[""]
	}

	shared.Rerun = shared.Rerun && decl.parallel > 0
	shared.Postponed = false
	shared.Awaits = ""
	return shared.Union(own)
}

// filteredJob is like job, for a job with pending changes. It records what the job's path filters have matched.
func (r *reader) filteredJob(f *File, decl *jobDecl, inst instance, base *scope, facts *Facts, pending Changes) Job {
	r.filters = pathFilters{pending: pending}
	r.matchedOwnChange = false
	job := r.job(f, decl, inst, base, facts)

	isDue := pending.Postponed && r.filters.skips
	if mustRun := pending.Rerun || isDue; job.Skip != "" && mustRun && !pending.All {
		r.filters = pathFilters{pending: Changes{All: true}}
		job = r.job(f, decl, inst, base, facts)
	}

	job.Requires = r.filters.requires
	switch {
	case facts.Manual:
	case facts.Event == "pull_request" && job.Skip == "":
		job.Changes = r.filters.matched
	case facts.Event != "push":
	case r.filters.isForOtherRefs:
		job.Changes = Changes{Unchecked: true}
	default:
		job.Disabled = job.Disabled || r.filters.isDisabled
		job.Changes = r.filters.matched
		hasChanges := job.Changes.hasMatch() || len(job.Changes.Steps) > 0
		job.Changes.Unrelated = hasChanges && !r.matchedOwnChange
		job.Changes.Carried = job.Changes.Unrelated && !pending.Rerun && !pending.Postponed
	}
	return job
}

// stepWhen is like when. The step's filters also see the changes for which only this step has not passed.
func (r *reader) stepWhen(name string, n *yaml.Node, facts *Facts) whenResult {
	job := r.filters
	earlier, isPending := job.pending.Steps[name]
	r.filters.matched = Changes{}
	result := r.when(n, facts)

	for _, path := range r.filters.matched.Paths {
		job.matched.add(path)
	}
	if r.filters.matched.All {
		job.matched.setAll()
	}

	if isPending {
		r.filters = pathFilters{pending: job.pending.Union(earlier)}
		result = r.when(n, facts)
	}
	if own := r.filters.matched; own.hasMatch() {
		job.matched = job.matched.Union(Changes{Steps: map[string]Changes{name: own}})
	}

	r.filters = job
	return result
}

// pathFilters evaluates the path filters of one job.
type pathFilters struct {
	pending Changes // of earlier pushes
	matched Changes

	isForOtherRefs bool // the "when" of the job or of its pipeline excludes the event or the ref
	isDisabled     bool // the "when" of either matches no push in which the dependencies pass
	skips          bool // a path filter of either has skipped the job

	requires []string // see Job.Requires
}

// matchesChanges reports whether a path filter matches the commit's changes or the job's pending ones. It also matches
// once maxGlobWork is exceeded.
func (r *reader) matchesChanges(globs []string, f Facts) bool {
	own, matchesOwn := r.firstMatch(globs, f.Changed)
	r.matchedOwnChange = r.matchedOwnChange || matchesOwn || !f.ChangedKnown
	if !f.ChangedKnown || r.filters.pending.All {
		r.filters.matched.setAll()
		return true
	}

	path, matches := r.firstMatch(globs, r.filters.pending.Paths)
	if !matches {
		path, matches = own, matchesOwn
	}

	switch {
	case matches && path == "":
		r.filters.matched.setAll()
	case matches:
		r.filters.matched.add(path)
	}
	return matches
}

// firstMatch returns the first path that a filter matches. Once maxGlobWork is exceeded, it returns "" and true.
func (r *reader) firstMatch(globs, paths []string) (path string, ok bool) {
	size := 0
	for _, g := range globs {
		size += len(g)
	}

	for _, path := range paths {
		r.globWork += size * (len(path) + 1)
		if r.globWork > maxGlobWork {
			return "", true
		}
		if matchGlobs(globs, path) {
			return path, true
		}
	}
	return "", false
}
