package testhistory

import (
	"cmp"
	"maps"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// Limits on a Window.
const (
	// WindowSize is the maximum number of builds.
	WindowSize = 100
	maxJobs    = 5000 // in all builds; the build that reaches the limit is the last
	// maxExamined limits the builds that are decoded, including those that turn out not to count.
	maxExamined = 10 * WindowSize
	// maxRetryDistance is how far from a build's ID other builds of its commit are looked up.
	maxRetryDistance = 2 * fsm.MaxSegmentBuilds
)

// Reader reads windows from the builds of one state. The caller must check View.Err afterwards.
type Reader struct {
	State *fsm.State
	View  *history.View
}

// Window holds the latest builds of a ref, of a repository or of a commit.
type Window struct {
	// Older is true if there are older builds, which the window does not hold.
	Older bool

	builds []*build // newest first
	// ordered has the builds of one ref, with the newest commit first. It omits those whose place is unknown.
	ordered []*build
	flakes  flakes
}

// build is a build with the jobs that run steps.
type build struct {
	*fsm.Build
	source source
	groups []*jobGroup
	byName map[string]*jobGroup
}

// Len returns the number of builds.
func (w *Window) Len() int { return len(w.builds) }

// Read returns the latest builds of a ref. If ref is empty, it returns those of all refs, without forks. If before is
// not 0, it returns only builds with a lower ID. Builds from `narwhal push` belong to no ref.
func (r Reader) Read(repo, ref string, before fsm.BuildID) *Window {
	q := history.Query{Repo: repo, Ref: ref, Before: before}
	if ref == r.State.DefaultRef(repo) {
		q.Class = history.ClassBadge
	}
	w := r.read(q, func(b *fsm.Build) bool {
		forksOwnRef := ref != "" && b.Commit.Branch() == ""
		return r.belongsToRef(b) && (forksOwnRef || r.State.Trust(b) != fsm.TrustFork)
	})
	if ref != "" {
		w.ordered = inCommitOrder(w.builds)
	}
	w.analyze()
	return w
}

// ReadUploads returns the latest builds from `narwhal push`.
func (r Reader) ReadUploads(repo string) *Window {
	w := r.read(history.Query{Repo: repo}, func(b *fsm.Build) bool {
		return b.Commit.Bundle != "" && r.State.Trust(b) != fsm.TrustFork
	})
	w.analyze()
	return w
}

// ReadCommit returns b and the other builds that have run the same code.
func (r Reader) ReadCommit(b *fsm.Build) *Window {
	own := r.sourceOf(b)
	w := r.read(history.Query{
		Repo: b.Commit.Repo, Ref: b.Commit.Ref, SHA: b.Commit.SHA,
		Before: b.ID + maxRetryDistance, After: b.ID - min(b.ID, maxRetryDistance),
	}, func(other *fsm.Build) bool { return other.ID != b.ID && r.sourceOf(other) == own })
	w.builds = append(w.builds, r.newBuild(r.State.Record(b)))
	slices.SortFunc(w.builds, func(a, b *build) int { return cmp.Compare(b.ID, a.ID) })
	w.analyze()
	return w
}

// analyze computes what depends on all builds of the window.
func (w *Window) analyze() {
	markReportUsers(w.builds)
	w.flakes = findFlakes(w.builds)
}

// read returns the latest builds that match q and are wanted.
func (r Reader) read(q history.Query, wanted func(*fsm.Build) bool) *Window {
	w, examined, jobs := &Window{}, 0, 0
	for e := range r.View.Find(q) {
		// The index identifies the uploads of `narwhal push`, so that any number of them displaces no build.
		if q.Class == history.ClassBadge && e.Has(history.ClassCurrent) && !e.Has(history.ClassHead) {
			continue
		}
		if len(w.builds) == WindowSize || jobs >= maxJobs || examined == maxExamined {
			w.Older = true
			break
		}
		examined++
		if b, ok := r.View.Build(e); !ok || !wanted(b) {
			continue
		}
		if record, ok := r.View.Record(e); ok {
			w.builds = append(w.builds, r.newBuild(record))
			jobs += len(record.Jobs)
		}
	}
	return w
}

// belongsToRef reports whether b has run a commit of the ref that it names.
func (r Reader) belongsToRef(b *fsm.Build) bool {
	c := &b.Commit
	if c.Bundle != "" || c.Activity != nil || b.RefState != fsm.RefCurrent && b.RefState != fsm.RefBehind {
		return false
	}
	return c.Ref != r.State.DefaultRef(c.Repo) || c.Event != fsm.EventPullRequest && b.Verification != fsm.NotOnRef
}

// Comparable reports whether the results of other say what b's should be. Another pipeline file may use a job's name
// for other work, and inputs may select other tests. A build without inputs is the standard for all inputs.
func Comparable(b, other *fsm.Build) bool {
	return b.Commit.Pipeline == other.Commit.Pipeline && (len(other.Inputs) == 0 || maps.Equal(b.Inputs, other.Inputs))
}

func (r Reader) newBuild(record *fsm.BuildRecord) *build {
	b := &build{Build: record.Build, source: r.sourceOf(record.Build), byName: make(map[string]*jobGroup)}
	for _, j := range record.Jobs {
		if j.Kind != fsm.KindRun {
			continue
		}
		name := GroupName(j)
		g := b.byName[name]
		if g == nil {
			g = &jobGroup{build: b, name: name}
			b.byName[name], b.groups = g, append(b.groups, g)
		}
		g.add(j)
	}
	return b
}

// inCommitOrder sorts a ref's builds, which are given newest first. A build that began when its commit was no longer the
// head goes beside the earlier build of that commit. If there is none, it is omitted.
func inCommitOrder(builds []*build) (ordered []*build) {
	waiting := make(map[string][]*build)
	for _, b := range builds {
		sha := b.Commit.SHA
		waiting[sha] = append(waiting[sha], b)
		if b.RefState != fsm.RefBehind {
			ordered = append(ordered, waiting[sha]...)
			delete(waiting, sha)
		}
	}
	return ordered
}
