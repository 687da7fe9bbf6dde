package testhistory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// The kinds of marks.
const (
	KindNew      = "new"
	KindExisting = "existing"
	KindFlaky    = "flaky"
)

// minStepFlakes is how often a step must have been flaky on the default branch before another failure of it is marked
// so. A step fails for many reasons, so one such failure says little about the next.
const minStepFlakes = 2

// Mark relates a failure to earlier results.
type Mark struct {
	Job           fsm.JobID
	Suite, Name   string // empty if the job names no failed test
	Kind          string
	Label, Detail string
	Build         fsm.BuildID // the build that Detail names
}

// Marks returns the marks of the failures in the last attempts of b's jobs. It omits failures about which nothing is
// known. b must be in the reader's state.
//
// A failure is compared with the builds of the default branch that began before b, because later ones may have b's own
// changes.
func (r Reader) Marks(b *fsm.Build) (marks []Mark) {
	own := r.newBuild(r.State.Record(b))
	var m *marker
	for _, g := range own.groups {
		for _, j := range g.jobs {
			run, ok := g.lastRun(j)
			if !ok {
				continue
			}
			for _, s := range g.failures(run) {
				if m == nil {
					m = r.newMarker(own)
				}
				if mark := m.mark(s, j); mark.Kind != "" {
					mark.Job, mark.Suite, mark.Name = j.ID, s.test.Suite, s.test.Name
					marks = append(marks, mark)
				}
			}
		}
	}
	if r.View.Err() != nil { // the builds that are missing could contradict any mark
		return nil
	}
	return marks
}

// marker marks the failures of one build.
type marker struct {
	build    *fsm.Build
	commit   *Window // the builds with the same source
	base     *Window // the earlier builds of the default branch
	branch   string
	onBranch bool // the build is of the default branch
}

func (r Reader) newMarker(b *build) *marker {
	ref := r.State.DefaultRef(b.Commit.Repo)
	m := &marker{
		build: b.Build, commit: r.ReadCommit(b.Build), base: &Window{}, branch: strings.TrimPrefix(ref, "refs/heads/"),
		onBranch: b.Commit.Ref == ref && b.source.belongsToRef && !b.source.fork,
	}
	before := b.ID
	if m.onBranch && b.RefState == fsm.RefBehind { // its place is that of the build which found it at the head
		i := slices.IndexFunc(m.commit.builds, func(other *build) bool {
			return other.ID < b.ID && other.RefState == fsm.RefCurrent
		})
		if i < 0 {
			return m
		}
		before = m.commit.builds[i].ID
	}
	m.base = r.Read(b.Commit.Repo, ref, before)
	return m
}

// mark returns the mark of a failure of j. Its kind is empty if nothing is known.
func (m *marker) mark(s subject, j *fsm.Job) Mark {
	if m.flakyAtCommit(s, j) {
		passed := m.commit.builds[slices.IndexFunc(m.commit.builds, func(b *build) bool { return b.passes(s, j.Name) })]
		return newMark(KindFlaky, "flaky", passed.ID, "passed at the same commit")
	}
	if f, ok := m.base.failure(s, m.build); ok && !f.Latest.Flaky {
		return m.existing(&f)
	}
	if flakes := m.base.flakes[s]; len(flakes) > 0 && (s.isTest() || len(flakes) >= minStepFlakes) {
		return newMark(KindFlaky, "flaky", flakes[0].Build.ID, "last seen on "+m.branch)
	}
	var mark Mark
	for _, r := range m.base.results(s, m.build) {
		switch {
		case r.Status == testresult.Passed:
			return newMark(KindNew, "new failure", r.Build.ID, "passed on "+m.branch)
		case r.Status == testresult.NotFailed:
			return newMark(KindNew, "new failure", r.Build.ID, "did not fail on "+m.branch)
		case r.Status == testresult.Failed: // and has not run since
			return Mark{}
		case mark.Kind == "" && r.Attempt.Status == fsm.Passed:
			mark = newMark(KindNew, "new failure", r.Build.ID, m.branch+" passed without it")
		}
	}
	return mark
}

// flakyAtCommit reports whether the failure of s in j is flaky. Another shard's may be while this one is not.
func (m *marker) flakyAtCommit(s subject, j *fsm.Job) bool {
	return slices.ContainsFunc(m.commit.flakes[s], func(f flake) bool { return f.Job.Name == j.Name })
}

func (m *marker) existing(f *Failure) Mark {
	label, detail := "also fails on "+m.branch, "since"
	if m.onBranch {
		label = "already failing"
	}
	if f.LastPass.Build == nil || f.Untested > 0 {
		detail = "at least since"
	}
	first := f.First.Build.ID
	return Mark{Kind: KindExisting, Label: label, Build: first, Detail: fmt.Sprintf("%s build %d", detail, first)}
}

func newMark(kind, label string, b fsm.BuildID, detail string) Mark {
	return Mark{Kind: kind, Label: label, Build: b, Detail: fmt.Sprintf("%s in build %d", detail, b)}
}
