package web

import (
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

const (
	chunkLines = 500 // lines that a browser lays out and fetches at a time; same as in lines.js
	// Limits for the initial page. A small log is included in full. For a larger one, a script fetches the remaining
	// lines when they scroll into view.
	pageLines    = 2500
	pageBytes    = 160 << 10 // of HTML
	contextLines = 60        // lines visible around a given line
)

// lineFormat holds the options for rendering log lines.
type lineFormat struct{ timestamps bool }

func requestedFormat(r *http.Request) lineFormat {
	return lineFormat{timestamps: r.URL.Query().Has("timestamps")}
}

// logPart is a range of consecutive lines in a group.
type logPart struct {
	From, To int
	HTML     template.HTML // empty if the lines are omitted
}

// chunk is the unit in which lines are included in the page or omitted.
type chunk struct {
	group    *logGroup
	from, to int
	shown    logPart // shown.To is 0 if the chunk did not fit
}

// fill renders the groups' lines up to the page limits. It first renders the lines before the first failure and the
// lines at the end of the log. It then renders open groups from the top, and finally collapsed groups.
func (v *logView) fill(log *book.Index) {
	var chunks []*chunk
	for _, g := range v.Groups {
		for from, to := g.lines.From, 0; from > 0 && from <= g.lines.To; from = to + 1 {
			if to = min(from+chunkLines-1, g.lines.To); from <= v.Failure && v.Failure < to {
				to = v.Failure // end the chunk here so that the failure is always rendered
			}
			chunks = append(chunks, &chunk{group: g, from: from, to: to})
		}
	}
	rank := func(c *chunk) int {
		switch {
		case v.Failure > 0 && c.from <= v.Failure && c.to > v.Failure-contextLines:
			return 0
		case c.to > v.Lines-contextLines:
			return 1
		case c.group.Open:
			return 2
		}
		return 3
	}
	order := slices.Clone(chunks)
	slices.SortStableFunc(order, func(a, b *chunk) int { return rank(a) - rank(b) })
	linesLeft, bytesLeft := pageLines, pageBytes
	for _, c := range order {
		if (linesLeft <= 0 || bytesLeft <= 0) && rank(c) > 1 {
			break
		}
		if priority := rank(c) < 2; priority {
			c.shown = v.format.renderLines(log, c.from, c.to, max(bytesLeft, pageBytes/4), true)
		} else {
			c.shown = v.format.renderLines(log, c.from, c.to, bytesLeft, false)
		}
		linesLeft -= c.shown.To - c.shown.From + 1
		bytesLeft -= len(c.shown.HTML)
	}
	for _, c := range chunks {
		if c.shown.To == 0 {
			c.group.omit(c.from, c.to)
			continue
		}
		c.group.omit(c.from, c.shown.From-1)
		c.group.Parts = append(c.group.Parts, c.shown)
		c.group.omit(c.shown.To+1, c.to)
	}
}

// omit records a range of omitted lines, merging it with a preceding omitted range.
func (g *logGroup) omit(from, to int) {
	if to < from {
		return
	}
	if n := len(g.Parts); n > 0 && g.Parts[n-1].HTML == "" {
		g.Parts[n-1].To = to
		return
	}
	g.Parts = append(g.Parts, logPart{From: from, To: to})
}

// renderLines renders the lines in the range [from, to], or as many as fit in maxBytes, but at least one. It keeps
// the first lines, or the last ones if fromEnd is set.
func (f lineFormat) renderLines(log *book.Index, from, to, maxBytes int, fromEnd bool) logPart {
	var lines []string
	size := 0
	for line, at := range log.ReadWithTimes(from, to) {
		lines = append(lines, f.lineHTML(line, at))
		size += len(lines[len(lines)-1])
		if size > maxBytes && !fromEnd {
			lines = lines[:max(len(lines)-1, 1)]
			break
		}
		for size > maxBytes && len(lines) > 1 {
			size -= len(lines[0])
			lines[0] = "" // free the memory; lines can be long and numerous
			lines, from = lines[1:], from+1
		}
	}
	return logPart{from, from + len(lines) - 1, template.HTML(strings.Join(lines, ""))} //nolint:gosec // book escapes the text
}

func (f lineFormat) lineHTML(l book.Line, at time.Time) string {
	n, class, stamp := strconv.Itoa(l.N), "", ""
	if f.timestamps && !at.IsZero() { // in an attribute, so that searching and copying ignore it
		stamp = ` data-time="` + at.Format("15:04:05.000") + `"`
	}
	if l.Step == joblog.Narwhal {
		class = ` class="own"`
	}
	return `<p id="L` + n + `"` + class + `><a href="#L` + n + `"` + stamp + `>` + n + `</a>` + l.HTML + "</p>\n"
}

// logLines serves lines that the log page omitted: the requested range, up to the page limits. The response is empty
// if the log is currently unavailable.
func (p *Pages) logLines(w http.ResponseWriter, r *http.Request) {
	j, a, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	from, errFrom := strconv.Atoi(r.URL.Query().Get("from"))
	to, errTo := strconv.Atoi(r.URL.Query().Get("to"))
	if errFrom != nil || errTo != nil || from < 1 || to < from {
		p.Problem(w, r, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid,
			"from and to must be line numbers with 1 <= from <= to"))
		return
	}
	to = min(to, from+pageLines-1)
	log, _ := p.api.LogIndex(r.Context(), j.ID, a, to) // the script requests missing lines again
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	part := requestedFormat(r).renderLines(log, from, to, pageBytes, false)
	_, _ = w.Write([]byte(part.HTML)) // fails only if the client disconnected
}
