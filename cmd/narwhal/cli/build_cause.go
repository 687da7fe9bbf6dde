package cli

// This file prints why the jobs of a build failed.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/job/statustext"
)

const (
	maxCauseJobs      = 5
	maxCauseItems     = 5  // failed tests, and annotations, for each job
	maxCauseTextLines = 12 // of one message
)

// jobCause is the cause of a job's failure.
type jobCause struct {
	name, status string
	api.JobCause
}

// causes returns the causes of the jobs that failed first. It leaves out those that are not available right now.
func (r *remote) causes(ctx context.Context, b api.Build) []jobCause {
	failed := slices.DeleteFunc(slices.Clone(b.Jobs), func(j api.Job) bool {
		return j.Status != fsm.Failed && j.Status != fsm.Errored || j.Allowed || len(j.Attempts) == 0
	})
	slices.SortStableFunc(failed, func(a, b api.Job) int { return a.EndedAt.Compare(b.EndedAt) })
	ctx, cancel := context.WithTimeout(ctx, detailsTimeout)
	defer cancel()
	causes := make([]jobCause, min(len(failed), maxCauseJobs))
	var requests sync.WaitGroup
	for i, j := range failed[:len(causes)] {
		requests.Go(func() {
			if c, err := r.client.Cause(ctx, j.ID, len(j.Attempts)); err == nil { // older nodes lack the route
				causes[i] = jobCause{j.Name, statustext.Of(j.Status, j.Cause, j.Reason), c}
			}
		})
	}
	requests.Wait()
	return slices.DeleteFunc(causes, func(c jobCause) bool {
		return len(c.Tests) == 0 && len(c.Annotations) == 0 && c.Excerpt == nil && c.LogError == ""
	})
}

// printCauses prints the causes on standard error, after the logs of a build that the command has followed.
func (r *remote) printCauses(ctx context.Context, b api.Build) {
	causes := r.causes(ctx, b)
	if len(causes) == 0 {
		return
	}
	r.live.Clear()
	t := terminal.NewTable(r.err)
	showCauses(t, causes)
	fmt.Fprintln(t)
	_ = t.Flush() // like the other messages on standard error
}

// showCauses prints the causes to a table, which removes control characters.
func showCauses(w io.Writer, causes []jobCause) {
	for _, c := range causes {
		fmt.Fprintln(w)
		terminal.Row(w, terminal.Warning(fmt.Sprintf("%s (job %s) %s", c.name, c.Job, c.status)+markSuffix(c.Mark)))
		showFailedTests(w, &c.JobCause)
		showAnnotations(w, &c.JobCause)
		if c.LogError != "" {
			showIndented(w, "  ", "The log is unavailable: "+c.LogError)
		}
		if c.Excerpt != nil {
			showExcerpt(w, c.Job, c.Excerpt)
		}
	}
}

// markSuffix formats a mark for the end of a line. It is empty if m is nil.
func markSuffix(m *api.FailureMark) string {
	if m == nil {
		return ""
	}
	return fmt.Sprintf(" [%s: %s]", m.Label, m.Detail)
}

func showFailedTests(w io.Writer, c *api.JobCause) {
	shown := c.Tests[:min(len(c.Tests), maxCauseItems)]
	for _, t := range shown {
		fmt.Fprintf(w, "  Failed test: %s\n", terminal.Plain(testName(t.Suite, t.Name)+markSuffix(t.Mark)))
		showIndented(w, "      ", t.Message)
	}
	if more := len(c.Tests) - len(shown) + c.MoreTests; more > 0 {
		fmt.Fprintf(w, "  and %d more: narwhal build tests %d\n", more, c.Job.Build)
	}
}

func showAnnotations(w io.Writer, c *api.JobCause) {
	shown := c.Annotations[:min(len(c.Annotations), maxCauseItems)]
	for _, a := range shown {
		if a.Duplicate {
			a.Message = ""
		}
		first, rest, _ := strings.Cut(a.Message, "\n")
		fmt.Fprintf(w, "  %s\n", terminal.Plain(outline.Annotation{
			Level: cmp.Or(a.Level, outline.Error), Title: a.Title, Message: first, File: a.File, Line: a.Line, Column: a.Column,
		}.String()))
		showIndented(w, "      ", rest)
		showIndented(w, "      ", a.URL)
	}
	if more := len(c.Annotations) - len(shown) + c.MoreAnnotations; more > 0 {
		fmt.Fprintf(w, "  and %d more: narwhal logs %s\n", more, c.Job)
	}
}

func showExcerpt(w io.Writer, job fsm.JobID, e *api.LogExcerpt) {
	heading := "Last lines"
	if e.IsFirstError {
		heading = "First error"
	}
	if e.Step != "" {
		heading += " in step " + terminal.Plain(e.Step)
	}
	if e.Duplicate {
		fmt.Fprintf(w, "  %s: line %d of narwhal logs %s\n", heading, e.Line, job)
		return
	}
	fmt.Fprintf(w, "  %s (narwhal logs %s):\n", heading, job)
	lines := slices.Concat(e.Command, e.Output)
	if len(lines) == 0 {
		return
	}
	width := len(strconv.Itoa(lines[len(lines)-1].N))
	for _, l := range lines {
		marker := " "
		if e.IsFirstError && l.N == e.Line {
			marker = ">"
		}
		first, rest, _ := strings.Cut(l.Text, "\n") // an annotation can have several lines
		fmt.Fprintln(w, strings.TrimRight(fmt.Sprintf("  %s %*d | %s", marker, width, l.N, first), " "))
		showIndented(w, fmt.Sprintf("    %*s | ", width, ""), rest)
	}
}

// showIndented prints the first lines of a text. The indent keeps it from imitating the command's own output.
func showIndented(w io.Writer, indent, text string) {
	n := 0
	for line := range strings.Lines(text) {
		n++
		if n > maxCauseTextLines {
			fmt.Fprintln(w, indent+"…")
			return
		}
		fmt.Fprintln(w, strings.TrimRight(indent+line, " \r\n"))
	}
}
