// Package outline collects the annotations and groups that the steps of a job print as workflow commands. They are
// derived whenever a log is read, and are not stored.
//
// Invariant: groups do not overlap, and contain lines of one step and of narwhal only. An Outline needs one bit for
// each line, and otherwise a limited amount of memory.
//
// Start reading at Builder.Add.
package outline

import (
	"slices"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/joblog"
)

const (
	// MaxAnnotations limits the annotations that are listed for each level, so that warnings displace no error.
	MaxAnnotations = 50
	// MaxGroups limits the groups of a log. Later commands for groups are ordinary lines.
	MaxGroups = 500
	// maxDuplicates limits a level's annotations that are parsed only to find that they are already listed.
	maxDuplicates = 1000
)

// The commands that start and end a group.
const (
	startGroup = "group"
	EndGroup   = "endgroup"
)

// Line is a line of a log, as it was printed.
type Line struct {
	N, Step int
	Text    string
	Echo    bool // the line echoes a shell command, and is not output
}

// Group is a range of lines that can be folded.
type Group struct {
	From, To int  // From is the line with the title
	Ended    bool // by endgroup or by the next group, and not by the end of the log or a line of another step
	HasError bool // it contains an error annotation
}

// Outline holds the annotations and groups of a log.
type Outline struct {
	Groups  []Group
	Omitted int // annotations over the limit
	// Headings has an entry for each step that has been reached, if the steps run in order. It is append-only.
	Headings []Heading

	annotations [len(levels)][]Annotation // append-only
	commands    []uint64                  // bit n is set if line n is a command that took effect
}

// Annotations returns the distinct annotations: errors first, then warnings, then notices.
func (o *Outline) Annotations() []Annotation { return slices.Concat(o.annotations[:]...) }

// IsCommand reports whether line n is an annotation, or starts or ends a group.
func (o *Outline) IsCommand(n int) bool {
	return n/64 < len(o.commands) && o.commands[n/64]&(1<<(n%64)) != 0
}

// Builder builds an Outline from the lines of a log. The zero value is ready to use.
type Builder struct {
	Outline
	inGroup    bool // the last group receives new lines
	groupStep  int
	duplicates [len(levels)]int
	textBytes  int
	steps      map[int]*stepState // only for steps that have printed a possible command
}

type stepState struct {
	filter workflowcmd.Filter
	n      int    // an unfinished line that may be a command; 0 if there is none
	text   []byte // of line n
}

// Add adds the next line. If it is partial, the caller passes the rest to Extend. The caller limits the number of
// distinct steps.
func (b *Builder) Add(l Line, partial bool) {
	if l.Step != b.groupStep && l.Step != joblog.Narwhal {
		b.inGroup = false
	}
	if b.inGroup {
		b.Groups[len(b.Groups)-1].To = l.N
	}
	if l.Step == joblog.Narwhal && !l.Echo {
		b.addHeading(l.Text)
	}
	if l.Echo || l.Step == joblog.Narwhal || !workflowcmd.MayStart(l.Text) {
		return
	}
	if b.steps == nil {
		b.steps = make(map[int]*stepState)
	}
	s := b.steps[l.Step]
	if s == nil {
		s = new(stepState)
		b.steps[l.Step] = s
	}
	if partial {
		s.n, s.text = l.N, []byte(l.Text)
		return
	}
	b.apply(l, false)
}

// Extend continues a step's partial line. lines is the number of lines in the log.
func (b *Builder) Extend(step int, text string, partial bool, lines int) {
	s := b.steps[step]
	if s == nil || s.n == 0 {
		return
	}
	s.text = append(s.text, text...)
	if !partial {
		b.apply(Line{N: s.n, Step: step, Text: string(s.text)}, s.n < lines)
		s.n, s.text = 0, nil
	}
}

// apply handles a complete line. A line is interrupted if other lines started before it ended. It is then too late to
// start or end a group at it.
func (b *Builder) apply(l Line, interrupted bool) {
	c, ok := workflowcmd.Parse(l.Text)
	if !ok || !b.steps[l.Step].filter.Accept(c) {
		return
	}
	switch level := slices.Index(levels[:], c.Name); {
	case level >= 0:
		b.annotate(level, c, l)
	case interrupted:
		return
	case c.Name == startGroup:
		b.endGroup(l.N - 1)
		if len(b.Groups) == MaxGroups {
			return
		}
		b.Groups, b.inGroup, b.groupStep = append(b.Groups, Group{From: l.N, To: l.N}), true, l.Step
	case c.Name == EndGroup && b.inGroup:
		b.endGroup(l.N)
	default:
		return
	}
	b.commands = append(b.commands, make([]uint64, max(0, l.N/64+1-len(b.commands)))...)
	b.commands[l.N/64] |= 1 << (l.N % 64)
}

func (b *Builder) endGroup(last int) {
	if b.inGroup {
		g := &b.Groups[len(b.Groups)-1]
		g.To, g.Ended, b.inGroup = last, true, false
	}
}

func (b *Builder) annotate(level int, c workflowcmd.Command, l Line) {
	if c.Name == Error && b.inGroup && b.groupStep == l.Step {
		b.Groups[len(b.Groups)-1].HasError = true
	}
	if len(b.annotations[level]) == MaxAnnotations || b.duplicates[level] == maxDuplicates {
		b.Omitted++
		return
	}
	a := newAnnotation(c)
	for _, listed := range b.annotations[level] {
		listed.LogLine = 0
		if a == listed {
			b.duplicates[level]++
			return
		}
	}
	a.LogLine = l.N
	b.annotations[level] = append(b.annotations[level], a)
	b.textBytes += len(a.File) + len(a.Title) + len(a.Message)
}

// Snapshot returns a copy that does not change when lines are added to b. Lines cannot be added to the copy.
func (b *Builder) Snapshot() Builder {
	snap := Builder{Outline: b.Outline, textBytes: b.textBytes}
	snap.Groups, snap.commands = slices.Clone(b.Groups), slices.Clone(b.commands) // these are modified in place
	return snap
}

// Size returns the approximate memory use in bytes.
func (b *Builder) Size() int { return b.textBytes + 8*len(b.commands) + 24*len(b.Groups) }
