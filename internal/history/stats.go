package history

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// RepoStats summarizes the builds of a repository.
type RepoStats struct {
	Newest Entry // a build in which nothing ran only if there is no other
	Builds int
	Trend  []Result // the latest builds of ClassVerdict, newest first
}

// Result is the result of a build that has ended or awaits approval.
type Result struct {
	ID     fsm.BuildID
	Status fsm.Status
	Times
}

// add accounts for a build, except in Builds. Builds may be added in any order.
func (r *RepoStats) add(v *View, e Entry, trend int) {
	if e.Result == fsm.Canceled && e.class&ClassBadge == 0 { // such as a push with [skip ci]
		e.class &^= classRan
	}
	if r.replacesNewest(e.ID, e.class) {
		r.Newest = e
	}
	if e.class&ClassVerdict == 0 {
		return
	}
	i, _ := slices.BinarySearchFunc(r.Trend, e.ID, func(r Result, id fsm.BuildID) int { return cmp.Compare(id, r.ID) })
	if i < trend {
		r.Trend = slices.Insert(r.Trend[:min(len(r.Trend), trend-1)], i, Result{e.ID, e.Result, v.Times(e)})
	}
}

// needs reports whether a build with this ID and class could change Newest or Trend.
func (r *RepoStats) needs(id fsm.BuildID, class Class, trend int) bool {
	return r.replacesNewest(id, class) || class&ClassVerdict != 0 && (len(r.Trend) < trend || id > r.Trend[trend-1].ID)
}

func (r *RepoStats) replacesNewest(id fsm.BuildID, class Class) bool {
	return cmp.Or(cmp.Compare(class&classRan, r.Newest.class&classRan), cmp.Compare(id, r.Newest.ID)) > 0
}

// Stats returns the statistics of the wanted repositories that have builds, by name. Each trend has at most trend
// builds; trend must be positive.
func (v *View) Stats(wanted func(repo string) bool, trend int) map[string]*RepoStats {
	all := make(map[string]*RepoStats) // nil for an unwanted repository
	statsOf := func(repo string) *RepoStats {
		r, known := all[repo]
		if !known {
			if repo != "" && wanted(repo) {
				r = &RepoStats{}
			}
			all[repo] = r
		}
		return r
	}
	for b := range v.state.Builds(0) {
		if r := statsOf(b.Commit.Repo); r != nil {
			r.Builds++
			r.add(v, stateEntry(b), trend)
		}
	}
	for i := range v.segments {
		if s := v.open(i); s != nil {
			v.addStats(s, statsOf, trend)
		}
	}
	for repo, r := range all {
		if r == nil || r.Builds == 0 {
			delete(all, repo)
		}
	}
	return all
}

// addStats adds a segment's builds to the statistics. It visits only the rows of repositories that need more than counts.
func (v *View) addStats(s *segment, statsOf func(repo string) *RepoStats, trend int) {
	x := s.index
	repos := make([]*RepoStats, x.Repos.len())
	var visit fsm.Bitmap // refs
	for i := range repos {
		if repos[i] = statsOf(s.repo(i)); repos[i] == nil {
			continue
		}
		if repos[i].Builds += int(x.RepoBuilds[i]); repos[i].needs(s.Last, ClassVerdict|classRan, trend) {
			for ref := x.RepoRefs[i]; ref < x.RepoRefs[i+1]; ref++ {
				visit.Set(int(ref))
			}
		}
	}
	if visit == nil && s.Deleted == nil {
		return
	}
	for i := len(x.rows) - 1; i >= 0; i-- {
		deleted := s.Deleted.Has(i)
		if !deleted && !visit.Has(int(x.rows[i].Ref)) {
			continue
		}
		switch r := repos[x.repoOf(i)]; {
		case r == nil:
		case deleted:
			r.Builds--
		case r.needs(s.id(i), x.rows[i].Class, trend):
			r.add(v, s.entry(i), trend)
		}
	}
}

// ArchivedByStatus counts the archived builds by fsm.Build.Outcome. Those of a removed repository count until the
// leader has expired them.
func (v *View) ArchivedByStatus() map[fsm.Status]int {
	all := make(map[fsm.Status]int)
	for i := range v.segments {
		s := v.open(i)
		if s == nil {
			break
		}
		counts := make([]int, len(s.index.Statuses))
		passed := slices.Index(s.index.Statuses, fsm.Passed)
		for position, r := range s.index.rows {
			switch {
			case s.Deleted.Has(position):
			case int(r.Status) == passed:
				counts[s.index.Results[position]]++
			default:
				counts[r.Status]++
			}
		}
		for status, n := range counts {
			all[s.index.Statuses[status]] += n
		}
	}
	return all
}
