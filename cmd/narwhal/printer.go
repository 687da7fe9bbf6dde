package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// printer shows a build that runs here: jobs' output to one stream, each line behind
// its job's name, and narwhal's own words to the other.
type printer struct {
	out, err terminal.Stream
	log      *terminal.Log // prints to out

	mu   sync.Mutex      // held while a line is written
	tags map[string]*tag // by the job's name
	wide int             // of the jobs' names, in characters
}

// tag is what stands before a job's lines.
type tag struct {
	name    string
	code    string   // its colour
	last    []string // of its lines, to be shown again with its failure; lastLines at most
	partial bool     // the last of them has not ended
	step    int      // that printed the last of them
}

// remember keeps a step's line or command for the summary.
func (t *tag) remember(l joblog.Line) {
	if t.partial && t.step == l.Step {
		t.last[len(t.last)-1] += l.Text
	} else {
		t.last = append(t.last[max(len(t.last)-lastLines+1, 0):], l.Text)
	}
	t.partial, t.step = l.Partial, l.Step
}

// lastLines are shown again of a job that failed, where others have run as well and
// its own are somewhere between theirs.
const lastLines = 10

// wideMax is the width beyond which a job's name makes nobody else's lines begin
// further to the right.
const wideMax = 32

func newPrinter(out, err *os.File, color string) (*printer, error) {
	p := &printer{tags: make(map[string]*tag)}
	var bad error
	if p.out, bad = terminal.Open(out, color); bad != nil {
		return nil, bad
	}
	p.err, bad = terminal.Open(err, color)
	p.log = terminal.NewLog(p.out)
	p.err.Writer = p.log.Before(err)
	return p, bad
}

// jobs says which jobs there are, before the first of their lines.
func (p *printer) jobs(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		p.tags[name] = &tag{name: terminal.Plain(name), code: terminal.JobColors[len(p.tags)%len(terminal.JobColors)]}
		if n := utf8.RuneCountInString(terminal.Plain(name)); n <= wideMax {
			p.wide = max(p.wide, n)
		}
	}
}

// line prints a line of a job's log. Its own colours are kept at a terminal, and
// ended with it.
func (p *printer) line(job string, attempt int, l joblog.Line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tags[job]
	if t == nil {
		t = &tag{name: terminal.Plain(job)}
		p.tags[job] = t
	}
	if l.Step != joblog.Narwhal || l.Command {
		t.remember(l)
	}
	prefix := p.out.Paint(t.code, fmt.Sprintf("%-*s |", p.wide, t.name)) + " "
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

func (p *printer) say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.err, "narwhal: "+format+"\n", args...)
}

// summary says what became of each job, at the end why and after which lines, and
// what became of the build.
func (p *printer) summary(s *fsm.State, b *fsm.Build) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var bad []*fsm.Job
	ran := 0
	for j := range s.Jobs(b.ID) {
		if len(j.Attempts) > 0 && j.Kind != fsm.KindPlan {
			ran++
		}
		if j.Status == fsm.Failed || j.Status == fsm.Errored {
			bad = append(bad, j)
		}
		if j.Kind != fsm.KindPlan {
			p.verdict(j)
		}
	}
	for _, j := range bad {
		if t := p.tags[j.Name]; t != nil && ran > 1 {
			fmt.Fprintf(p.err, "narwhal: the last of %s:\n", terminal.Plain(j.Name))
			for _, line := range t.last {
				fmt.Fprintf(p.err, "narwhal:   %s\n", terminal.Plain(line))
			}
		}
		for line := range strings.Lines(j.Message) {
			text := terminal.Plain(strings.TrimRight(line, "\n"))
			if j.Kind != fsm.KindPlan {
				text = terminal.Plain(j.Name) + ": " + text
			}
			fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.Red, text))
		}
	}
	text := "the build " + terminal.WithCause(b.Status, b.Cause)
	if t := terminal.Took(b.CreatedAt, b.EndedAt); t != "" {
		text += " in " + t
	}
	fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.StatusColor(b.Status), text))
}

// verdict is a line of how a job ended. Why it failed is told at the very end.
func (p *printer) verdict(j *fsm.Job) {
	text := fmt.Sprintf("%-*s  %s", p.wide, terminal.Plain(j.Name), terminal.WithCause(j.Status, j.Cause))
	if t := terminal.Took(j.StartedAt, j.EndedAt); t != "" {
		text += " in " + t
	}
	if n := len(j.Attempts); n > 1 {
		text += fmt.Sprintf(", %d attempts", n)
	}
	if j.Status == fsm.Skipped && j.Message != "" {
		text += ": " + terminal.Plain(j.Message)
	}
	fmt.Fprintf(p.err, "narwhal: %s\n", p.err.Paint(terminal.StatusColor(j.Status), text))
}
