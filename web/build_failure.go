package web

import (
	"context"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

const (
	maxExcerpts     = 3 // failed jobs whose logs the build page reads
	excerptTimeout  = 2 * time.Second
	excerptLines    = 20
	excerptBytes    = 32 << 10 // of HTML
	maxCommandLines = 12
)

// failureExcerpt is the part of a failed job's log that the build page shows.
type failureExcerpt struct {
	Step        string // empty if the step has no name, or if the job failed outside a step
	Command     []excerptLine
	CommandMore int // lines of the command that are omitted
	Output      []excerptLine
	LogURL      string // without a fragment
	LastLine    int
	Error       string // why the log is unavailable
}

type excerptLine struct {
	N    int
	HTML template.HTML
}

// Failed reports whether the job makes its build fail.
func (c *jobCard) Failed() bool {
	return (c.Status == fsm.Failed || c.Status == fsm.Errored) && !c.Allowed
}

// ReasonInJob reports whether the first job, which is at the top of the page, already shows the build's reason.
func (v buildPage) ReasonInJob() bool {
	return v.Failed > 0 && v.Jobs[0].Reason != "" && strings.HasSuffix(v.Build.Reason, v.Jobs[0].Reason)
}

// sortFailedFirst moves the failed jobs to the front, in the order in which they ended. It returns their number.
func sortFailedFirst(cards []jobCard) (failed int) {
	var first, rest []jobCard
	for _, c := range cards {
		if c.Failed() {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	slices.SortStableFunc(first, func(a, b jobCard) int { return a.EndedAt.Compare(b.EndedAt) })
	copy(cards, slices.Concat(first, rest))
	return len(first)
}

// addExcerpts reads the end of the log of the first failed jobs.
func (p *Pages) addExcerpts(r *http.Request, state *fsm.State, failed []jobCard) {
	ctx, cancel := context.WithTimeout(r.Context(), excerptTimeout)
	defer cancel()
	for i := range failed[:min(len(failed), maxExcerpts)] {
		card := &failed[i]
		j, ok := state.Job(card.ID)
		if !ok || len(j.Attempts) == 0 {
			continue
		}
		a := j.Attempts[len(j.Attempts)-1]
		if j.Kind == fsm.KindPlan && a.Cause == fsm.CauseConfig {
			continue // the job's reason lists the errors in the pipeline file
		}
		log, err := p.api.LogIndex(ctx, j.ID, a, 0)
		card.Excerpt = &failureExcerpt{LogURL: fmt.Sprintf("/jobs/%s/log?attempt=%d", j.ID, a.N)}
		// A partial log would show the wrong lines as the last ones. A lost attempt has no others.
		if err != nil && (a.Cause != fsm.CauseNodeLost || log.Lines() == 0) {
			card.Excerpt.Error = err.Error()
			continue
		}
		card.Excerpt.read(log, card)
	}
}

// read takes the last command and the last output of the first failed step. If no step failed, or if that step logged
// nothing, it takes the end of the log.
func (e *failureExcerpt) read(log *book.Index, card *jobCard) {
	step, from, to := joblog.Narwhal, 1, log.Lines()
	if i := slices.IndexFunc(card.Steps, logStep.failed); i >= 0 {
		if name := card.Job.Steps[i]; name == card.Steps[i].Name { // an unnamed step's title is its first command
			e.Step = name
		}
		if log.Last(i) > 0 {
			step, to = i, log.Last(i)
		}
	}
	if first, last := log.LastCommand(step); first > 0 {
		shown := min(last, first+maxCommandLines-1)
		e.Command, e.CommandMore, from = lastLines(log, step, first, shown), last-shown, last+1
	}
	e.Output, e.LastLine = lastLines(log, step, from, to), to
}

// lastLines returns a step's last lines in the range [from, to], within the limits of an excerpt. For joblog.Narwhal
// it returns the lines of all steps.
func lastLines(log *book.Index, step, from, to int) []excerptLine {
	var lines []excerptLine
	size := 0
	for line := range log.Read(max(from, to-chunkLines), to) { // parallel steps can put their lines in between
		if line.Step != step && step != joblog.Narwhal {
			continue
		}
		lines = append(lines, excerptLine{line.N, template.HTML(line.HTML)}) //nolint:gosec // book escapes the text
		size += len(line.HTML)
		for len(lines) > excerptLines || size > excerptBytes && len(lines) > 1 {
			size -= len(lines[0].HTML)
			lines = lines[1:]
		}
	}
	return lines
}
