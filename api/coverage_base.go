package api

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/history/testhistory"
)

// Limits on the search for earlier coverage.
const (
	maxCoverageBases     = 30     // builds of the base branch that are read
	maxMergeBaseDistance = 20_000 // builds of all repositories in whose index the merge base is looked up
	maxRetryChain        = 30     // retries of retries
)

// comparison sets the base of a job's or a build's coverage. It returns false if the candidate has no comparable figure.
type comparison func(candidate coverageCandidate) bool

// coverageCandidate is a build of the base branch.
type coverageCandidate struct {
	*fsm.BuildRecord
	isMergeBase bool
}

// base returns the candidate's figure, with the change to a later share of covered lines.
func (c coverageCandidate) base(covered, total int, later float64) *BaseCoverage {
	return &BaseCoverage{
		Build: c.Build.ID, Branch: c.Build.Commit.Branch(), Covered: covered, Total: total,
		Change: 100 * (later - coveredShare(covered, total)), IsMergeBase: c.isMergeBase,
	}
}

func coveredShare(covered, total int) float64 { return float64(covered) / float64(total) }

// compare is the comparison with the job of the same name.
func (c *JobCoverage) compare(candidate coverageCandidate) bool {
	for _, j := range candidate.Jobs {
		if earlier, ok := coverageOf(j); ok && j.Name == c.Name && earlier.Partial == "" {
			c.Base = candidate.base(earlier.Covered, earlier.Total, coveredShare(c.Covered, c.Total))
			return true
		}
	}
	return false
}

// comparison returns the comparison with a total of the same jobs. A path filter may have skipped some in either build.
func (t *TotalCoverage) comparison(own *fsm.BuildRecord) comparison {
	names := namesWithCoverage(own)
	return func(candidate coverageCandidate) bool {
		if !slices.Equal(namesWithCoverage(candidate.BuildRecord), names) || whyTotalIsPartial(candidate.BuildRecord) != "" {
			return false
		}

		if earlier, _ := totalCoverageOf(candidate.BuildRecord); earlier != nil {
			t.Base = candidate.base(earlier.Covered, earlier.Total, coveredShare(t.Covered, t.Total))
		}
		return t.Base != nil
	}
}

// namesWithCoverage returns the sorted names of the jobs that have coverage, without their shards.
func namesWithCoverage(record *fsm.BuildRecord) (names []string) {
	for _, j := range record.Jobs {
		if _, ok := coverageOf(j); ok {
			names = append(names, testhistory.GroupName(j))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// addBases compares the complete figures of a build with those of the base branch.
func (out *BuildCoverage) addBases(ctx context.Context, record *fsm.BuildRecord) {
	// The jobs of a build have two merge bases if only some check out a merge commit.
	byMergeBase := make(map[string][]comparison)
	ofBuild := firstMergeBase(record)
	for i := range out.Jobs {
		if c := &out.Jobs[i]; c.Partial == "" {
			j, _ := stateOf(ctx).Job(c.Job)
			sha := cmp.Or(mergeBaseOf(j), ofBuild)
			byMergeBase[sha] = append(byMergeBase[sha], c.compare)
		}
	}
	if out.Total != nil && out.Total.Partial == "" {
		byMergeBase[ofBuild] = append(byMergeBase[ofBuild], out.Total.comparison(record))
	}

	for sha, pending := range byMergeBase {
		for candidate := range coverageCandidates(ctx, record.Build, sha) {
			pending = slices.DeleteFunc(pending, func(compare comparison) bool { return compare(candidate) })
			if len(pending) == 0 {
				break
			}
		}
	}
}

func mergeBaseOf(j *fsm.Job) string {
	if a, _ := j.Current(); a.Coverage != nil {
		return a.Coverage.MergeBase
	}
	return ""
}

func firstMergeBase(record *fsm.BuildRecord) string {
	for _, j := range record.Jobs {
		if sha := mergeBaseOf(j); sha != "" {
			return sha
		}
	}
	return record.Build.Merge.Base
}

// baseRef returns a pull request's target, or else the default branch.
func baseRef(state *fsm.State, b *fsm.Build) string {
	if b.Commit.PullRequest != 0 && b.Commit.Base != "" {
		return "refs/heads/" + b.Commit.Base
	}
	return state.DefaultRef(b.Commit.Repo)
}

// coverageCandidates yields the builds of b's base branch, newest first. It starts at the commit from which b's changes
// start if that has a build, and otherwise at b. Only builds of that branch's head count, so no other ref and no upload
// can supply a base.
func coverageCandidates(ctx context.Context, b *fsm.Build, mergeBase string) iter.Seq[coverageCandidate] {
	ref := baseRef(stateOf(ctx), b)
	q := history.Query{Repo: b.Commit.Repo, Ref: ref, Class: history.ClassHead, Before: sourceChosenAt(ctx, b)}
	if start := cmp.Or(mergeBase, b.Commit.Before); start != "" {
		ofStart := q
		ofStart.SHA = start
		ofStart.After = q.Before - min(q.Before, maxMergeBaseDistance)
		for newest := range historyOf(ctx).Builds(ofStart) {
			q.Before = newest.ID + 1
			break
		}
	}

	return func(yield func(coverageCandidate) bool) {
		searched := 0
		for base := range records(ctx, q) {
			sha := base.Build.Commit.SHA
			isOwnCommit := sha == b.Commit.SHA && b.Commit.Ref == ref
			if !isOwnCommit && testhistory.Comparable(b, base.Build) && !yield(coverageCandidate{base, sha == mergeBase}) {
				return
			}

			searched++
			if searched == maxCoverageBases {
				return
			}
		}
	}
}

// sourceChosenAt returns the first build in b's chain of retries that ran the same code. A retry that merges a pull
// request into a newer base runs other code.
func sourceChosenAt(ctx context.Context, b *fsm.Build) fsm.BuildID {
	lookup := buildLookup(ctx)
	for range maxRetryChain {
		if b.RetryOf == 0 {
			break
		}
		retried, ok := lookup(b.RetryOf)
		if !ok || retried.Merge.Base != b.Merge.Base {
			break
		}
		b = retried
	}
	return b.ID
}
