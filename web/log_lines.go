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
	pageBytes    = 80 << 10 // of HTML
	contextLines = 60       // lines visible around a given line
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

// Short reports whether the part is too short for the browser's estimate of a chunk's height.
func (p logPart) Short() bool { return p.To-p.From < contextLines }

// logSection is a range of a step's lines: one ::group::, or the lines between two.
type logSection struct {
	Title   template.HTML // the line that starts the ::group::; empty for other lines
	Open    bool
	Unended bool
	Step    int // the step that printed the title
	Parts   []logPart
	Raw     string // URL of the log as text

	from, to int // without the title
}

// addSections splits the lines of each step at its groups. A group is open if it has an error or did not end.
func (v *logView) addSections(log *book.Index) {
	folds := log.Outline().Groups
	for _, g := range v.Groups {
		next := g.lines.From
		addPlain := func(to int) {
			if next > 0 && next <= to {
				g.Sections = append(g.Sections, &logSection{Open: true, Raw: v.Raw, from: next, to: to})
			}
		}
		for ; len(folds) > 0 && folds[0].From <= g.lines.To; folds = folds[1:] {
			f := folds[0]
			addPlain(f.From - 1)
			s := &logSection{Unended: !f.Ended, Raw: v.Raw, from: f.From + 1, to: f.To}
			s.Open = s.Unended || f.HasError || f.From <= v.Failure && v.Failure <= f.To
			for line, at := range log.ReadWithTimes(f.From, f.From) {
				s.Title, s.Step = template.HTML(v.format.lineHTML(line, at)), line.Step //nolint:gosec // book escapes the text
			}
			g.Sections, next = append(g.Sections, s), f.To+1
		}
		addPlain(g.lines.To)
	}
}

// chunk is the unit in which lines are included in the page or omitted.
type chunk struct {
	section  *logSection
	visible  bool // its step and its group are open
	from, to int
	shown    logPart // shown.To is 0 if the chunk did not fit
}

// chunks splits the sections into chunks.
func (v *logView) chunks() (chunks []*chunk) {
	for _, g := range v.Groups {
		for _, s := range g.Sections {
			for from, to := s.from, 0; from <= s.to; from = to + 1 {
				to = min(from+chunkLines-1, s.to)
				if from <= v.Failure && v.Failure < to {
					to = v.Failure // end the chunk here so that the failure is always rendered
				}
				chunks = append(chunks, &chunk{section: s, visible: g.Open && s.Open, from: from, to: to})
			}
		}
	}
	return chunks
}

// fill renders the groups' lines up to the page limits. It first renders the lines up to the first failure and the
// lines at the end of the log. It then renders the lines after the failure, the other visible lines from the top, and
// finally the collapsed ones.
func (v *logView) fill(log *book.Index) {
	v.addSections(log)
	chunks := v.chunks()
	rank := func(c *chunk) int {
		switch {
		case v.Failure > 0 && c.from <= v.Failure && c.to > v.Failure-contextLines:
			return 0
		case c.to > v.Lines-contextLines:
			return 1
		case v.Failure > 0 && c.from == v.Failure+1:
			return 2
		case c.visible:
			return 3
		}
		return 4
	}
	order := slices.Clone(chunks)
	slices.SortStableFunc(order, func(a, b *chunk) int { return rank(a) - rank(b) })
	linesLeft, bytesLeft := pageLines, pageBytes
	for _, c := range order {
		if (linesLeft <= 0 || bytesLeft <= 0) && rank(c) > 2 {
			break
		}
		switch rank(c) {
		case 0, 1:
			c.shown = v.format.renderLines(log, c.from, c.to, max(bytesLeft, pageBytes/4), true)
		case 2:
			c.shown = v.format.renderLines(log, c.from, c.to, max(bytesLeft, pageBytes/16), false)
		default:
			c.shown = v.format.renderLines(log, c.from, c.to, bytesLeft, false)
		}
		linesLeft -= c.shown.To - c.shown.From + 1
		bytesLeft -= len(c.shown.HTML)
	}
	for _, c := range chunks {
		c.addToSection()
	}
}

func (c *chunk) addToSection() {
	if c.shown.To == 0 {
		c.section.omit(c.from, c.to)
		return
	}
	c.section.omit(c.from, c.shown.From-1)
	c.section.Parts = append(c.section.Parts, c.shown)
	c.section.omit(c.shown.To+1, c.to)
}

// omit records a range of omitted lines, merging it with a preceding omitted range.
func (s *logSection) omit(from, to int) {
	if to < from {
		return
	}
	if n := len(s.Parts); n > 0 && s.Parts[n-1].HTML == "" {
		s.Parts[n-1].To = to
		return
	}
	s.Parts = append(s.Parts, logPart{From: from, To: to})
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
