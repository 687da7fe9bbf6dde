package web

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// minFoldedJobs is the number of jobs from which a matrix is folded, in the list and in the graph.
const minFoldedJobs = 7

// listSection is a part of the side list under one heading.
type listSection struct {
	Title   string
	Count   int
	Entries []jobGroup
}

// jobGroup is one job, or the jobs of a folded matrix.
type jobGroup []*jobCard

// Sections returns the side list. The jobs that need a person come first, so that they are in sight among hundreds.
// Plan jobs that have passed come last.
func (v *buildPage) Sections() (sections []listSection) {
	var others, plans []*jobCard
	for _, c := range v.Jobs {
		switch {
		case c.Failed(), c.AwaitsApproval():
		case c.Kind == fsm.KindPlan && c.Status == fsm.Passed:
			plans = append(plans, c)
		default:
			others = append(others, c)
		}
	}
	add := func(title string, jobs []*jobCard, entries []jobGroup) {
		if len(jobs) > 0 {
			sections = append(sections, listSection{title, len(jobs), entries})
		}
	}
	add("Failed", v.Failed, unfolded(v.Failed))
	add("Awaiting approval", v.Held, unfolded(v.Held))
	title := "Jobs"
	if len(sections) > 0 {
		title = "Other jobs"
	}
	others = append(others, plans...)
	add(title, others, foldMatrices(others))
	return sections
}

func unfolded(jobs []*jobCard) (groups []jobGroup) {
	for _, c := range jobs {
		groups = append(groups, jobGroup{c})
	}
	return groups
}

func setMatrixSizes(jobs []*jobCard) {
	sizes := make(map[string]int)
	for _, c := range jobs {
		if c.Of != "" {
			sizes[c.Of]++
		}
	}
	for _, c := range jobs {
		c.MatrixSize = sizes[c.Of]
	}
}

// foldMatrices puts the jobs of each large matrix in one group, at the position of the first.
func foldMatrices(jobs []*jobCard) (groups []jobGroup) {
	matrices := make(map[string]jobGroup)
	for _, c := range jobs {
		if c.Of != "" {
			matrices[c.Of] = append(matrices[c.Of], c)
		}
	}
	for _, c := range jobs {
		switch matrix := matrices[c.Of]; {
		case len(matrix) < minFoldedJobs:
			groups = append(groups, jobGroup{c})
		case matrix[0] == c:
			groups = append(groups, matrix)
		}
	}
	return groups
}

// Folded reports whether the group is a matrix.
func (g jobGroup) Folded() bool { return len(g) > 1 }

// Name returns the name of the job or the matrix.
func (g jobGroup) Name() string {
	if g.Folded() {
		return g[0].Of
	}
	return g[0].Name
}

// Selected reports whether the group has the selected job.
func (g jobGroup) Selected() bool {
	return slices.ContainsFunc(g, func(c *jobCard) bool { return c.Selected })
}

// shapesByUrgency orders the statuses by which one represents a group.
var shapesByUrgency = []fsm.Status{
	fsm.Failed, fsm.Errored, fsm.Held, fsm.Running, fsm.Assigned, fsm.Queued, fsm.Blocked, fsm.Canceled, fsm.Passed,
	fsm.Skipped,
}

// MostUrgent returns the first job with the status that represents the group.
func (g jobGroup) MostUrgent() *jobCard {
	rank := func(c *jobCard) int {
		if c.FailureAllowed() { // just before the jobs that passed
			return 2*slices.Index(shapesByUrgency, fsm.Passed) - 1
		}
		return 2 * slices.Index(shapesByUrgency, c.Shape())
	}
	return slices.MinFunc(g, func(a, b *jobCard) int { return cmp.Compare(rank(a), rank(b)) })
}

// Summary returns a short text about the group's status, such as "2 of 40 failed". The total includes the jobs of
// the matrix that another section lists.
func (g jobGroup) Summary() string {
	status := g.MostUrgent().ShortStatus()
	if !g.Folded() {
		if took := g[0].Took(); took != "" {
			return status + " · " + took
		}
		return status
	}
	same := 0
	for _, c := range g {
		if c.ShortStatus() == status {
			same++
		}
	}
	if same == g[0].MatrixSize {
		return fmt.Sprintf("%d %s", same, status)
	}
	return fmt.Sprintf("%d of %d %s", same, g[0].MatrixSize, status)
}
