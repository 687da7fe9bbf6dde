package web

import (
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
)

const (
	chunkLines = 500 // which a browser lays out, and asks for, at a time; as in log.js
	// What a page has of a log at once. A small one is whole; a script asks for the rest of
	// others when it is looked at.
	pageLines    = 2500
	pageBytes    = 160 << 10 // of HTML
	contextLines = 60        // lines that are in view with one
)

// logPart is some of a group's lines, which follow each other.
type logPart struct {
	From, To int
	HTML     template.HTML // empty where they are left out
}

// chunk is what the page has, or leaves out, at a time.
type chunk struct {
	group    *logGroup
	from, to int
	shown    logPart // its To is 0 where there was no room
}

// fill gives the groups their lines, as far as there is room: first what people jump to and
// the end, then from the top, and what is folded at last.
func (v *logView) fill(log *book.Book) {
	var all []*chunk
	for _, g := range v.Groups {
		for from, to := g.lines.From, 0; from > 0 && from <= g.lines.To; from = to + 1 {
			if to = min(from+chunkLines-1, g.lines.To); from <= v.Failure && v.Failure < to {
				to = v.Failure // which is in view as the chunk's end
			}
			all = append(all, &chunk{group: g, from: from, to: to})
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
	order := slices.Clone(all)
	slices.SortStableFunc(order, func(a, b *chunk) int { return rank(a) - rank(b) })
	lines, bytes := pageLines, pageBytes
	for _, c := range order {
		if (lines <= 0 || bytes <= 0) && rank(c) > 1 {
			break
		}
		if first := rank(c) < 2; first {
			c.shown = renderLines(log, c.from, c.to, max(bytes, pageBytes/4), true)
		} else {
			c.shown = renderLines(log, c.from, c.to, bytes, false)
		}
		lines -= c.shown.To - c.shown.From + 1
		bytes -= len(c.shown.HTML)
	}
	for _, c := range all {
		if c.shown.To == 0 {
			c.group.omit(c.from, c.to)
			continue
		}
		c.group.omit(c.from, c.shown.From-1)
		c.group.Parts = append(c.group.Parts, c.shown)
		c.group.omit(c.shown.To+1, c.to)
	}
}

// leaveOut has a group say that lines are missing, in one place where they follow each other.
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

// someLines are those from one number to another, or as many of them as there is room for,
// but at least one: the first, or with end the last.
func renderLines(log *book.Book, from, to, bytes int, fromEnd bool) logPart {
	var lines []string
	size := 0
	for line := range log.Read(from, to) {
		lines = append(lines, lineHTML(line))
		size += len(lines[len(lines)-1])
		if size > bytes && !fromEnd {
			lines = lines[:max(len(lines)-1, 1)]
			break
		}
		for size > bytes && len(lines) > 1 {
			size -= len(lines[0])
			lines[0] = "" // it may be long, and there may be many
			lines, from = lines[1:], from+1
		}
	}
	return logPart{from, from + len(lines) - 1, template.HTML(strings.Join(lines, ""))} //nolint:gosec // numbers of ours, and what colours made of the text
}

func lineHTML(l book.Line) string {
	n, own := strconv.Itoa(l.N), ""
	if l.Step == joblog.Narwhal {
		own = ` class="own"`
	}
	return `<p id="L` + n + `"` + own + `><a href="#L` + n + `">` + n + `</a>` + l.HTML + "</p>\n"
}

// moreLines are some that a log's page has left out: from one number on, up to another and as
// many as a page has room for. There are none where they can't be had now.
func (p *Pages) logLines(w http.ResponseWriter, r *http.Request) {
	j, a, problem := requestedAttempt(r)
	if problem != nil {
		p.Problem(w, r, problem)
		return
	}
	from, errFrom := strconv.Atoi(r.URL.Query().Get("from"))
	to, errTo := strconv.Atoi(r.URL.Query().Get("to"))
	if errFrom != nil || errTo != nil || from < 1 || to < from {
		p.Problem(w, r, newProblem(http.StatusUnprocessableEntity, api.CodeInvalid, "from, to: want the numbers of lines, from 1"))
		return
	}
	to = min(to, from+pageLines-1)
	log, _ := p.api.Book(r.Context(), j.ID, a, to) // what is missing is asked for again
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write([]byte(renderLines(log, from, to, pageBytes, false).HTML)) // the client has gone: there is nobody to tell
}
