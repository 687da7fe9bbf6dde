package api

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/errorline"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
	"github.com/codepr/narwhal/joblog/book"
)

const (
	excerptLastLines    = 20 // if no error was recognised
	excerptCommandLines = 3
	excerptLineBytes    = 1 << 10
	excerptReach        = 500 // lines that are searched for a step's output; parallel steps put theirs in between
)

// LogExcerpt is the part of a log that shows why an attempt failed.
type LogExcerpt struct {
	Step         string        `json:"step,omitempty" doc:"Name of the failed step, if it has one"`
	Command      []ExcerptLine `json:"command,omitempty" doc:"First lines of the failed command"`
	MoreCommand  int           `json:"more_command,omitempty" doc:"Number of further lines of the command"`
	Output       []ExcerptLine `json:"output,omitempty"`
	Line         int           `json:"line" doc:"Number of the line with the first error, of the first new line, or else of the last line"`
	IsFirstError bool          `json:"is_first_error" doc:"An error was recognised; otherwise output has the new or the last lines"`
	ComparedWith *fsm.JobID    `json:"compared_with,omitempty" doc:"The last run that passed, if output has only lines that its log lacks"`
	// Duplicate tells clients to fold or leave out the lines.
	Duplicate bool `json:"duplicate,omitempty" doc:"A failed test or an annotation already shows the error"`
}

// ExcerptLine is a line of a LogExcerpt. A line of output is truncated after 1 KiB.
type ExcerptLine struct {
	N    int    `json:"n" doc:"Number of the line in the log, starting at 1"`
	Text string `json:"text" doc:"Text without colors and control characters"`
	HTML string `json:"html" doc:"Escaped text, and spans with classes for its colors"`
}

// failedOutput is the output of the command that made an attempt fail. The step's earlier commands succeeded.
type failedOutput struct {
	log      *book.Index
	step     int // joblog.Narwhal stands for the whole log, if no step failed or the step logged nothing
	from, to int
}

func failedOutputOf(log *book.Index, a fsm.Attempt) failedOutput {
	step, ok := testhistory.FirstFailedStep(&a)
	if !ok || log.Last(step) == 0 {
		return failedOutput{log, joblog.Narwhal, 1, log.Lines()}
	}
	_, echoEnd := log.LastCommand(step)
	return failedOutput{log, step, echoEnd + 1, log.Last(step)}
}

// findFirstError searches the failed command's output. The cause of a timeout or a kill is not in the output, so
// there it accepts only a failed test.
func findFirstError(log *book.Index, a fsm.Attempt) errorline.Result {
	out := failedOutputOf(log, a)
	if out.step == joblog.Narwhal {
		return errorline.Result{}
	}
	var finder errorline.Finder
	for l := range log.ReadText(out.from, out.to) {
		if l.Step != out.step {
			continue
		}
		if !log.Outline().IsCommand(l.N) {
			if !finder.Add(l.N, l.Text) {
				break
			}
		} else if c, _ := workflowcmd.Parse(l.Text); c.Name == outline.Error {
			finder.AddAnnotation(l.N)
		}
	}
	found := finder.Result()
	if wasStopped(a.Steps[out.step]) && !found.Test {
		return errorline.Result{}
	}
	return found
}

func wasStopped(s fsm.StepResult) bool { return s.Cause == fsm.CauseTimeout || s.Cause == fsm.CauseOOM }

// excerpt returns the failed command, and its lines around the first error or else its last lines.
func (c *JobCause) excerpt(log *book.Index, a fsm.Attempt, found errorline.Result) *LogExcerpt {
	out := failedOutputOf(log, a)
	e := &LogExcerpt{Line: found.Line, IsFirstError: found.Line > 0}
	if !e.IsFirstError {
		e.Line, found.Before = out.to, excerptLastLines-1
	}
	if first, last := log.LastCommand(out.step); first > 0 {
		echo := out.lines(first, min(last, first+excerptCommandLines-1))
		e.Command, e.MoreCommand = out.render(echo), last-first+1-len(echo)
	}
	before := out.lines(max(out.from, e.Line-excerptReach), e.Line)
	after := out.lines(e.Line+1, min(out.to, e.Line+excerptReach))
	e.Output = out.render(slices.Concat(before[max(0, len(before)-found.Before-1):], after[:min(len(after), found.After)]))
	e.Duplicate = e.IsFirstError && c.showsError(found, e.Output)
	return e
}

// showsError reports whether the failed tests or the annotations already show the first error.
func (c *JobCause) showsError(found errorline.Result, output []ExcerptLine) bool {
	i := slices.IndexFunc(output, func(l ExcerptLine) bool { return l.N == found.Line })
	if i >= 0 && found.Test && c.listsTest(output[i:]) {
		return true
	}
	return i >= 0 && c.inTestMessage(strings.TrimSpace(output[i].Text)) ||
		// An annotation without a file, such as "the deployment failed", may rely on the lines above it.
		slices.ContainsFunc(c.Annotations, func(a Annotation) bool { return a.LogLine == found.Line && a.File != "" })
}

// listsTest reports whether the lines about a failed test are about one of c.Tests that has a message. The reports
// may be those of another command.
func (c *JobCause) listsTest(lines []ExcerptLine) bool {
	named := func(t FailedTest) bool {
		return len(t.Message) >= minDuplicateBytes && len(t.Name) >= minTestNameBytes &&
			strings.Contains(lines[0].Text, t.Name)
	}
	quoted := func(l ExcerptLine) bool { return c.inTestMessage(strings.TrimSpace(l.Text)) }
	return slices.ContainsFunc(c.Tests, named) || slices.ContainsFunc(lines, quoted)
}

// ownErrorsFirst moves the failed command's errors to the front. Clients show only the first few annotations, and the
// errors of other commands did not fail the attempt.
func (o failedOutput) ownErrorsFirst(annotations []Annotation) []Annotation {
	var own, others []Annotation
	for _, a := range annotations {
		if a.Level == outline.Error && a.LogLine >= o.from && len(o.lines(a.LogLine, a.LogLine)) > 0 {
			own = append(own, a)
		} else {
			others = append(others, a)
		}
	}
	return append(own, others...)
}

// lines returns the step's lines in the range [from, to].
func (o failedOutput) lines(from, to int) (lines []outline.Line) {
	for l := range o.log.ReadText(from, to) {
		if l.Step == o.step || o.step == joblog.Narwhal {
			if !o.log.Outline().IsCommand(l.N) { // commands have their own limits
				l.Text = strings.Clone(display.Truncate(l.Text, excerptLineBytes))
			}
			lines = append(lines, l)
		}
	}
	return lines
}

// render converts lines, without the ends of groups and the blank lines at both ends.
func (o failedOutput) render(lines []outline.Line) (out []ExcerptLine) {
	var colours ansi.Colours
	for _, l := range lines {
		line := ExcerptLine{N: l.N}
		if o.log.Outline().IsCommand(l.N) {
			if c, _ := workflowcmd.Parse(l.Text); c.Name == outline.EndGroup {
				continue
			}
			line.Text, line.HTML = outline.Render(l.Text)
		} else {
			line.Text, line.HTML = ansi.Text(l.Text), colours.Line(l.Text)
		}
		if len(out) > 0 || strings.TrimSpace(line.Text) != "" {
			out = append(out, line)
		}
	}
	for len(out) > 0 && strings.TrimSpace(out[len(out)-1].Text) == "" {
		out = out[:len(out)-1]
	}
	return out
}
