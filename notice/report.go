package notice

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Limits on the lists of a report.
const (
	maxListedJobs  = 20
	maxListedTests = 20  // of each job
	maxNameBytes   = 200 // of a name or a reason
)

// report builds the Markdown of a check run or of a pull request's comment. Users' text is always in a code span or a
// code block, where no forge finds mentions, links, references or GitLab's quick actions.
type report struct{ strings.Builder }

func (r *report) line(format string, args ...any) { fmt.Fprintf(r, format+"\n", args...) }

// block adds text as a code block.
func (r *report) block(text string) {
	// Removing these bytes later could join two runs of backticks into a fence.
	text = strings.ReplaceAll(strings.ToValidUTF8(text, ""), "\x00", "")
	if text = strings.Trim(text, "\r\n"); strings.TrimSpace(text) != "" {
		fence := backticks(text, 3)
		r.line("\n%s\n%s\n%s", fence, text, fence)
	}
}

// code returns text as a code span on one line, or "" if it has no visible characters.
func code(text string) string {
	text = display.Line(strings.Map(acceptedRune, text), maxNameBytes)
	if text == "" {
		return ""
	}
	quote := backticks(text, 1)
	if len(quote) > 1 {
		text = " " + text + " " // Markdown removes these spaces
	}
	return quote + text + quote
}

// backticks returns a run of at least n backticks that is longer than any in text.
func backticks(text string, n int) string {
	for run := range strings.FieldsFuncSeq(text, func(r rune) bool { return r != '`' }) {
		n = max(n, len(run)+1)
	}
	return strings.Repeat("`", n)
}

// text returns the report. If it has more than limit bytes, it ends after the last line that fits.
func (r *report) text(limit int) string {
	const more = "\n\n…"
	text := strings.TrimSpace(strings.ReplaceAll(strings.ToValidUTF8(r.String(), ""), "\x00", ""))
	if len(text) <= limit {
		return text
	}
	return text[:max(0, strings.LastIndexByte(text[:limit-len(more)], '\n'))] + more
}

func failsBuild(j *fsm.Job) bool {
	return (j.Status == fsm.Failed || j.Status == fsm.Errored) && !j.Allowed()
}

// failedJobs lists the jobs of b that have failed, each with its failed tests. page is the URL of b.
func (r *report) failedJobs(s *fsm.State, b *fsm.Build, page string) {
	r.line("")
	failed := 0
	for j := range s.Jobs(b.ID) {
		if !failsBuild(j) {
			continue
		}
		failed++
		if failed > maxListedJobs {
			continue
		}
		r.line("- [Job %s](%s#job-%[1]s) %[3]s %[4]s: %[5]s", j.ID, page, code(j.Name), j.Status, code(statustext.Reason(j.Message)))
		tests, more := failedTests(j)
		for _, t := range tests {
			r.line("  - %s", testName(t))
		}
		if more > 0 {
			r.line("  - and %s", display.Count(more, "more test"))
		}
	}
	if failed > maxListedJobs {
		r.line("- and %s", display.Count(failed-maxListedJobs, "more job"))
	}
}

// failure adds the reason why a job did not pass, and its failed tests with their messages.
func (r *report) failure(j *fsm.Job) {
	if j.Status != fsm.Passed {
		r.block(statustext.Reason(j.Message))
	}
	tests, more := failedTests(j)
	for _, t := range tests {
		r.line("\nFailed test %s", testName(t))
		r.block(t.Text)
	}
	if more > 0 {
		r.line("\n%s failed.", display.Count(more, "more test"))
	}
}

// failedTests returns the failed tests to list for a job, and the number of further ones.
func failedTests(j *fsm.Job) (listed []fsm.TestCase, more int) {
	a, _ := j.Current()
	if a.Tests == nil {
		return nil, 0
	}
	listed = a.Tests.Failures[:min(len(a.Tests.Failures), maxListedTests)]
	return listed, a.Tests.Failed - len(listed)
}

func testName(t fsm.TestCase) string {
	if suite := code(t.Suite); suite != "" {
		return code(t.Name) + " in " + suite
	}
	return code(t.Name)
}
