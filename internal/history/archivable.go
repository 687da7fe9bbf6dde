package history

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/refname"
)

// archivable returns the finished builds that may leave the state, in ascending order of ID. The window builds that
// ended last stay. So do the latest builds of a ref with an unplanned build, because its plan is compared with them,
// and those of a ref with a job that is due to use a concurrency group, which they may have used first. The builds
// that have led to that job stay too, because they show whether a server has delayed it, and so does a build whose
// jobs a retry has yet to copy.
func archivable(state *fsm.State, window int) []*fsm.Build {
	var finished []*fsm.Build
	keep := make(map[repoRef]int)
	chains := make(map[fsm.BuildID]bool)
	retried := make(map[fsm.BuildID]bool)
	for b := range state.Builds(0) {
		if b.Status.Terminal() {
			finished = append(finished, b)
			continue
		}

		if b.Jobs == 1 {
			keep[repoRef{b.Commit.Repo, b.Commit.Ref}] = recentPushes
		}
		if b.Replans {
			retried[b.RetryOf] = true
		}
		if mayUseGroup(state, b) {
			keep[orderedRef(b)] = recentPushes
			chains[firstOfChain(b)] = true
		}
	}

	endIndex := make(map[fsm.BuildID]uint64, len(finished))
	for _, b := range finished {
		for j := range state.Jobs(b.ID) {
			endIndex[b.ID] = max(endIndex[b.ID], j.EndIndex)
		}
	}
	slices.SortStableFunc(finished, func(a, b *fsm.Build) int {
		return cmp.Or(cmp.Compare(endIndex[b.ID], endIndex[a.ID]), b.EndedAt.Compare(a.EndedAt))
	})

	var due []*fsm.Build
	for i, b := range finished {
		ref := repoRef{b.Commit.Repo, b.Commit.Ref}
		if keep[ref] == 0 {
			ref = orderedRef(b)
		}

		if keep[ref] > 0 {
			keep[ref]--
		} else if i >= window && !chains[firstOfChain(b)] && !retried[b.ID] && !awaitsSeal(state, b) {
			due = append(due, b)
		}
	}
	slices.SortFunc(due, func(a, b *fsm.Build) int { return cmp.Compare(a.ID, b.ID) })
	return due
}

// firstOfChain returns the build that has led to b through triggers and workflow_run, or b.
func firstOfChain(b *fsm.Build) fsm.BuildID {
	if b.Source == nil {
		return b.ID
	}
	return cmp.Or(b.Source.Began.Build, b.ID)
}

// orderedRef returns the ref whose builds use a concurrency group in order. All tags count as one.
func orderedRef(b *fsm.Build) repoRef {
	return repoRef{b.Commit.Repo, refname.Series(b.Commit.Ref)}
}

// mayUseGroup reports whether an unfinished build may start a job in a concurrency group without an approval.
func mayUseGroup(state *fsm.State, b *fsm.Build) bool {
	if b.Outcome() == fsm.AwaitingApproval {
		return false
	}

	for j := range state.Jobs(b.ID) {
		switch spec := j.Spec; {
		case j.Status.Terminal():
		case j.Kind == fsm.KindPlan, spec.Deferred != nil, spec.Generate != nil:
			return true
		case spec.Concurrency != nil, spec.Workflow != nil && len(spec.Workflow.Groups) > 0:
			return true
		}
	}
	return false
}
