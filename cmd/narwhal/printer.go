//go:build linux

package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/causetext"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/book"
	"github.com/codepr/narwhal/pipeline"
)

// printer implements localrun.Output. It writes job output to stdout, with the job's name before each line, and narwhal's
// own messages to stderr.
type printer struct {
	out, err terminal.Stream
	log      *terminal.Log // prints to out

	mu    sync.Mutex      // held while a line is written
	tags  map[string]*tag // by job name
	width int             // of the column of job names, in terminal columns
}

// tag holds the prefix and the log of one job.
type tag struct {
	name    string
	code    string // the color of the name
	attempt int    // the latest one that has printed a line
	log     book.Index
}

// remember keeps a line of the job's latest attempt for the summary.
func (t *tag) remember(attempt int, l joblog.Line) {
	if attempt > t.attempt {
		t.attempt = attempt
		t.log = book.Index{}
	}
	if attempt == t.attempt {
		t.log.Add(l)
	}
}

// maxNameWidth is the length of the longest job name that widens the column of names.
const maxNameWidth = 32

func newPrinter(stdout, stderr *os.File, color string) (*printer, error) {
	p := &printer{tags: make(map[string]*tag)}
	var err error
	if p.out, err = terminal.Open(stdout, color); err != nil {
		return nil, err
	}
	p.err, err = terminal.Open(stderr, color)
	p.log = terminal.NewLog(p.out)
	p.err.Writer = p.log.Before(stderr)
	return p, err
}

// SetJobs assigns each job a color and sets the width of the column of names.
func (p *printer) SetJobs(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		p.tags[name] = &tag{name: terminal.Plain(name), code: terminal.JobColors[len(p.tags)%len(terminal.JobColors)]}
		if n := terminal.Width(terminal.Plain(name)); n <= maxNameWidth {
			p.width = max(p.width, n)
		}
	}
}

// Line prints a line of a job's log. On a terminal, the line keeps its own colors, which are reset at its end.
func (p *printer) Line(job string, attempt int, l joblog.Line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tags[job]
	if t == nil {
		t = &tag{name: terminal.Plain(job)}
		p.tags[job] = t
	}
	t.remember(attempt, l)
	prefix := p.out.Paint(t.code, terminal.Pad(t.name, p.width)+" |") + " "
	// Write errors are ignored: if the reader is gone, SIGPIPE ends the process.
	if l.Step != joblog.Narwhal {
		_ = p.log.Print(terminal.Source{Job: job, Attempt: attempt, Step: l.Step}, prefix, l.Text, l.Partial)
		return
	}
	style := terminal.Dim
	if l.Command || strings.HasPrefix(l.Text, "step ") {
		style = terminal.Bold
	}
	fmt.Fprintln(p.log, prefix+p.out.Paint(style, terminal.Plain(l.Text)))
}

// Notef prints a message to stderr. It removes control characters from string arguments.
func (p *printer) Notef(format string, args ...any) {
	args = slices.Clone(args)
	for i, arg := range args {
		if text, ok := arg.(string); ok {
			args[i] = terminal.Plain(text)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.err, "narwhal: "+format+"\n", args...)
}

// pipelineErrors prints the errors of an invalid pipeline file.
func (p *printer) pipelineErrors(errs pipeline.Errors) {
	for _, e := range errs {
		fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.Red, terminal.Plain(e.Error())))
	}
}

// Summary prints each job's result, the error of each failed job, the build's result, and last the causes.
func (p *printer) Summary(s *fsm.State, b *fsm.Build) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var failed []*fsm.Job
	for j := range s.Jobs(b.ID) {
		if j.Status == fsm.Failed || j.Status == fsm.Errored {
			failed = append(failed, j)
		}
		if j.Kind != fsm.KindPlan {
			p.printResult(j)
			p.printValues(j)
		} else if j.ID.Seq == 0 && j.Status == fsm.Passed && j.Message != "" { // why no workflow has started
			fmt.Fprintf(p.err, "narwhal: %s\n", terminal.Plain(j.Message))
		}
	}
	for _, j := range failed {
		for line := range strings.Lines(j.Message) {
			text := terminal.Plain(strings.TrimRight(line, "\n"))
			if j.Kind != fsm.KindPlan {
				text = terminal.Plain(j.Name) + ": " + text
			}
			fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.Red, text))
		}
	}
	text := "the build " + withDuration(terminal.WithCause(b.Status, b.Cause), b.CreatedAt, b.EndedAt)
	if b.Outcome() == fsm.Skipped {
		text = "the build was skipped: nothing ran"
	}
	text = statustext.WithNotRun(text, b.NotRunHere)
	fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.StatusColor(b.Outcome()), text))

	for _, j := range failed {
		p.printCause(s, j)
	}
}

// printCause prints why a job has made the build fail. If no command has failed, the job's error is the whole cause.
func (p *printer) printCause(s *fsm.State, j *fsm.Job) {
	a, _ := j.Current()
	t := p.tags[j.Name]
	step, stepFailed := testhistory.FirstFailedStep(&a)
	if !stepFailed || t == nil || t.log.Last(step) == 0 || j.Allowed() {
		return
	}

	heading := terminal.Plain(j.Name + " " + statustext.Of(j.Status, j.Cause, j.Message))
	fmt.Fprintf(p.err, "\n%s\n", p.err.Paint(terminal.Red, heading))
	for line := range strings.Lines(causetext.Of(new(api.CauseInLog(s, j, &t.log)))) {
		fmt.Fprintln(p.err, terminal.Plain(strings.TrimSuffix(line, "\n")))
	}
}

// printResult prints one line with a job's status and duration.
func (p *printer) printResult(j *fsm.Job) {
	status := terminal.Plain(statustext.Of(j.Status, j.Cause, j.Message))
	text := terminal.Pad(terminal.Plain(j.Name), p.width) + "  " + withDuration(status, j.StartedAt, j.EndedAt)
	if n := len(j.Attempts); n > 1 {
		text += fmt.Sprintf(", %d attempts", n)
	}
	if j.Status == fsm.Skipped && j.Message != "" {
		text += ": " + terminal.Plain(j.Message)
	}
	fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.StatusColor(j.Status), text))
}

// withDuration adds a duration to the text of a status, before its explanation: "failed in 3s: out of memory".
func withDuration(text string, from, to time.Time) string {
	if from.IsZero() {
		return text
	}
	status, _, _ := strings.Cut(text, ":")
	return status + " in " + terminal.Took(from, to) + text[len(status):]
}

// printValues prints a job's outputs and its summary.
func (p *printer) printValues(j *fsm.Job) {
	for _, name := range slices.Sorted(maps.Keys(j.Outputs)) {
		fmt.Fprintf(p.err, "narwhal:   output %s=%.200q\n", name, j.Outputs[name])
	}
	for line := range strings.Lines(j.Summary) {
		fmt.Fprintf(p.err, "narwhal:   | %s\n", terminal.Plain(strings.TrimSuffix(line, "\n")))
	}
}
