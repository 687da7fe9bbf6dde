package history

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// BranchStatus is what a branch shows. It is the zero value if no build counts.
type BranchStatus struct {
	// Build is the newest build that has or had a result, or that of a job which has not passed since. It may be nil.
	Build *fsm.Build
	// Result is the branch's status.
	Result fsm.Status
	// Running is true if a build of the branch is queued or running.
	Running bool
}

// BranchStatus returns the status of a repository's branch, as its badge shows it. Builds in which nothing ran never
// count. Builds from "narwhal push", of older commits and of only one workflow count only if there are no other builds.
//
// If branch is empty, it uses the first of these that has a build: the default branch, main, master, and all branches
// together.
func (v *View) BranchStatus(repo, branch string) (st BranchStatus) {
	refs := []string{"refs/heads/" + branch}
	if branch == "" {
		refs = []string{"refs/heads/main", "refs/heads/master", ""}
		if name := v.state.DefaultBranch(repo); name != "" && name != "main" {
			refs = slices.Insert(refs, 0, "refs/heads/"+name)
		}
	}
	for _, class := range []Class{ClassHead, ClassBadge} {
		for _, ref := range refs {
			q := Query{Repo: repo, Ref: ref, Class: class | classRan}
			st.Running = v.isRunning(q)
			st.Build, st.Result = v.newestResult(q)
			if st != (BranchStatus{}) {
				return st
			}
		}
	}
	return st
}

// isRunning reports whether a build that matches q is queued or running.
func (v *View) isRunning(q Query) bool {
	for b := range v.stateBuilds(q.Repo, 0) {
		if !b.Result().Terminal() && q.Matches(b) {
			return true
		}
	}
	return false
}

// newestResult returns BranchStatus.Build and Result for the builds that match q. A cancellation does not replace a pass.
// It is shown after a failure, because the canceled build may have repaired that.
func (v *View) newestResult(q Query) (shown *fsm.Build, result fsm.Status) {
	canceled := 0
	for b := range v.Builds(q) {
		own, ok := lastResult(b)
		if !ok {
			continue
		}

		from, status := v.branchResult(b, own)
		if shown == nil || status == fsm.Passed {
			shown, result = from, status
		}

		canceled++
		if status != fsm.Canceled || canceled == maxStatusCandidates {
			break
		}
	}
	return shown, result
}

// branchResult returns BranchStatus.Build and Result for the branch's newest build with a result.
func (v *View) branchResult(newest *fsm.Build, own fsm.Status) (*fsm.Build, fsm.Status) {
	result, id := v.state.BranchResult(newest, own)
	return v.buildOr(id, newest), result
}

// buildOr returns the build with an ID, or fallback if it is past its retention.
func (v *View) buildOr(id fsm.BuildID, fallback *fsm.Build) *fsm.Build {
	if id == fallback.ID {
		return fallback
	}

	if e, ok := v.Lookup(id); ok {
		if b, ok := v.Build(e); ok {
			return b
		}
	}
	return fallback
}

// lastResult returns the result of a build or, while it runs again after it has awaited approval, its earlier result.
// ok is false if it has none that counts for its branch.
func lastResult(b *fsm.Build) (result fsm.Status, ok bool) {
	if b.Result().Terminal() {
		return b.Result(), true
	}
	return b.LastVerdict, b.LastVerdict != "" && b.LastVerdict != fsm.Skipped && b.RefState != fsm.RefUnchecked
}

// LatestThatRan returns the build that a list shows for a ref whose newest build of a class is e. If nothing ran in
// e, that is the newest such build in which something ran, if there is one.
func (v *View) LatestThatRan(e Entry, class Class) Entry {
	if e.class&classRan == 0 {
		if ran, ok := v.Newest(Query{Repo: e.Repo, Ref: e.Ref, Class: class | classRan, Before: e.ID}); ok {
			return ran
		}
	}
	return e
}
