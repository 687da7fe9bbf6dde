package web

import (
	"context"
	"html/template"
	"net/http"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

const (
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
	LastLine    int
}

type excerptLine struct {
	N    int
	HTML template.HTML
}

// addExcerpt reads the end of the log of a failed attempt.
func (p *Pages) addExcerpt(r *http.Request, pane *jobPane, a fsm.Attempt) {
	if !isFailure(a.Status) || pane.Kind == fsm.KindPlan && a.Cause == fsm.CauseConfig {
		return // the reason of such a plan job lists the errors in the pipeline file
	}
	ctx, cancel := context.WithTimeout(r.Context(), excerptTimeout)
	defer cancel()
	log, err := p.api.LogIndex(ctx, pane.ID, a, 0)
	// A partial log would show the wrong lines as the last ones. A lost attempt has no others.
	if err == nil || a.Cause == fsm.CauseNodeLost {
		pane.Excerpt = &failureExcerpt{}
		pane.Excerpt.read(log, pane.Log)
	}
}

// read takes the last command and the last output of the first failed step. If no step failed, or if that step logged
// nothing, it takes the end of the log.
func (e *failureExcerpt) read(log *book.Index, card *logView) {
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
