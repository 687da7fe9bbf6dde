package api

// If no pattern finds a failure's cause, the excerpt has the lines that the job's last passed log lacks.

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/errorline"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

const (
	maxPassedSearch  = 30      // builds of each ref
	maxComparedLines = 20_000  // at the end of the failed command's output
	maxPassedLines   = 200_000 // a longer log is not compared
)

// newLines is the result of comparing a failed log with a passed one.
type newLines struct {
	passed  fsm.JobID
	numbers []int
}

// useNewLines replaces the last lines in an excerpt. It keeps them if there is no passed log or no new line, and after a
// timeout or a kill, when they show where the job stopped.
func (c *logIndexCache) useNewLines(ctx context.Context, e *LogExcerpt, j *fsm.Job, a fsm.Attempt, log *book.Index) {
	out := failedOutputOf(log, a)
	if e.IsFirstError || out.step == joblog.Narwhal || wasStopped(a.Steps[out.step]) {
		return
	}

	found := c.newLines(ctx, j, a, out)
	if len(found.numbers) == 0 {
		return
	}

	var lines []outline.Line
	for _, n := range found.numbers {
		lines = append(lines, out.lines(n, n)...)
	}
	e.Output = out.render(lines)
	e.Line = found.numbers[0]
	e.ComparedWith = &found.passed
}

// newLines compares each log once. It returns no lines if the passed log is unavailable.
func (c *logIndexCache) newLines(ctx context.Context, j *fsm.Job, a fsm.Attempt, out failedOutput) newLines {
	entry := c.entry(j.ID, a)
	if found := entry.newLines.Load(); found != nil {
		return *found
	}

	passed := lastPassed(ctx, j)
	if passed == nil {
		return newLines{}
	}
	attempt, _ := passed.Current()
	passedLog, err := c.index(ctx, passed.ID, attempt, 0)
	if err != nil || passedLog.Lines() == 0 {
		return newLines{}
	}

	found := newLines{passed.ID, out.linesNotIn(ctx, passedLog)}
	if ctx.Err() == nil && a.Status.Terminal() {
		entry.newLines.Store(&found)
	}
	return found
}

// linesNotIn returns the numbers of the last lines that another log lacks.
func (o failedOutput) linesNotIn(ctx context.Context, other *book.Index) []int {
	if other.Lines() > maxPassedLines {
		return nil
	}

	var lines errorline.NewLines
	for l := range o.log.ReadText(max(o.from, o.to-maxComparedLines), o.to) {
		if l.Step == o.step && !o.log.Outline().IsCommand(l.N) {
			lines.Add(l.N, l.Text)
		}
	}
	for l := range other.ReadText(1, other.Lines()) {
		if ctx.Err() != nil {
			return nil
		}
		lines.Remove(l.Text)
	}
	return lines.Last(excerptLastLines)
}

// lastPassed returns the latest earlier job with j's name that ran and passed, on j's ref or else on its base branch. It
// returns nil if there is none. A fork's job or an upload counts only for another one, so it cannot hide a branch's lines.
func lastPassed(ctx context.Context, j *fsm.Job) *fsm.Job {
	state := stateOf(ctx)
	b, _ := state.Build(j.ID.Build)
	view := historyStore(ctx).View(ctx, state) // its errors must not fail the request
	counts := func(other *fsm.Build) bool {
		return testhistory.Comparable(b, other) &&
			(other.Commit.Bundle == "" || b.Commit.Bundle != "") &&
			(state.Trust(other) != fsm.TrustFork || state.Trust(b) == fsm.TrustFork)
	}
	hasPassed := func(other *fsm.Job) bool {
		return other.Name == j.Name && other.Status == fsm.Passed && other.ReusedFrom == nil && len(other.Attempts) > 0
	}

	for _, ref := range slices.Compact([]string{b.Commit.Ref, baseRef(state, b)}) {
		searched := 0
		for e := range view.Find(history.Query{Repo: b.Commit.Repo, Ref: ref, Before: b.ID}) {
			record, ok := view.Record(e)
			if !ok || searched == maxPassedSearch {
				break
			}
			if i := slices.IndexFunc(record.Jobs, hasPassed); i >= 0 && counts(record.Build) {
				return record.Jobs[i]
			}
			searched++
		}
	}
	return nil
}
