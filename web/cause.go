package web

import (
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// The cause shows this many failed tests and annotations at once. The Tests tab has the other tests, and the other
	// annotations are folded.
	maxOpenTests       = 3
	maxOpenAnnotations = 5
	maxFoldedBytes     = 200 // of the message of a folded annotation
)

// causeView is the data for the part "cause". It is shown on the page that has the attempt's log.
type causeView struct {
	api.JobCause
	Open, Folded []annotationView
	Command      []excerptLine
	Output       []excerptLine

	repo string
}

// TestURL returns the URL of a failed test's history.
func (v *causeView) TestURL(t api.FailedTest) string { return testURL(v.repo, t.Suite, t.Name) }

type annotationView struct {
	api.Annotation
	Location string
}

type excerptLine struct {
	N       int
	HTML    template.HTML
	IsError bool
}

// cause returns the cause of an attempt's failure and its annotations, or nil if there is nothing to show.
func (p *Pages) cause(r *http.Request, job fsm.JobID, attempt int) *causeView {
	if attempt == 0 {
		return nil
	}
	var v causeView
	call := api.Call{Method: http.MethodGet, Path: fmt.Sprintf("%s/jobs/%s/cause?attempt=%d", prefix, job, attempt)}
	if _, err := p.api.Do(r, call, &v.JobCause); err != nil {
		p.log.Debug("read the cause", "job", job, "error", err) // the page renders without it
		return nil
	}
	if len(v.Tests) == 0 && len(v.Annotations) == 0 && v.Excerpt == nil && v.Mark == nil {
		return nil // the log's own note says if it is unavailable
	}
	if more := len(v.Tests) - maxOpenTests; more > 0 {
		v.Tests, v.MoreTests = v.Tests[:maxOpenTests], v.MoreTests+more
	}
	if b, ok := api.StateOf(r.Context()).Build(job.Build); ok {
		v.repo = b.Commit.Repo
	}
	v.foldAnnotations()
	if v.Excerpt != nil {
		v.Command, v.Output = v.excerptLines(v.Excerpt.Command), v.excerptLines(v.Excerpt.Output)
	}
	return &v
}

// foldAnnotations splits the annotations. Warnings and notices do not explain a failure, so they are folded then.
func (v *causeView) foldAnnotations() {
	for _, a := range v.Annotations {
		if a.Duplicate {
			a.Message = ""
		}
		view := annotationView{a, outline.Location(a.File, a.Line, a.Column)}
		if len(v.Open) < maxOpenAnnotations && (a.Level == outline.Error || !v.Failed) {
			v.Open = append(v.Open, view)
			continue
		}
		view.Message = display.Line(a.Message, maxFoldedBytes)
		v.Folded = append(v.Folded, view)
	}
}

func (v *causeView) excerptLines(lines []api.ExcerptLine) (out []excerptLine) {
	for _, l := range lines {
		html := template.HTML(l.HTML) //nolint:gosec // the API escapes the text
		out = append(out, excerptLine{l.N, html, v.Excerpt.IsFirstError && l.N == v.Excerpt.Line})
	}
	return out
}

// FoldedCounts describes the folded annotations, such as "2 more errors, 1 warning".
func (v *causeView) FoldedCounts() string {
	var counts []string
	for _, level := range []string{outline.Error, outline.Warning, outline.Notice} {
		n := 0
		for _, a := range v.Folded {
			if a.Level == level {
				n++
			}
		}
		if slices.ContainsFunc(v.Open, func(a annotationView) bool { return a.Level == level }) {
			level = "more " + level
		}
		if n > 0 {
			counts = append(counts, display.Count(n, level))
		}
	}
	return strings.Join(counts, ", ")
}

// failureLine returns the line of the first error, or else the last line of the failed step. It is 0 if v is nil or
// the attempt has not failed.
func (v *causeView) failureLine() int {
	if v == nil || v.Excerpt == nil {
		return 0
	}
	return v.Excerpt.Line
}
