// Package commands runs the workflow commands that the steps of a workflow print, and applies problem matchers to their
// other output. Annotations and groups pass through to the log, where package outline finds them.
//
// Invariant: the data of add-mask, set-output, save-state and set-env does not reach the log, however the output is
// split, and a mask applies to all later output. Other output is not delayed.
//
// Start reading at Stream.Write.
package commands

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/joblog/mask"
)

const (
	// maxCommand limits a line with a command. GitHub allows outputs of 1 MB.
	maxCommand = 1 << 20
	// maxIndent limits the white space that may precede a command.
	maxIndent = 256
	// maxInnerMask limits the value of an add-mask inside a line. A longer one is only hidden, because it is probably
	// the text of a program.
	maxInnerMask = 8 << 10
)

// Log receives a step's output. *joblog.Stream implements it.
type Log interface {
	Write(p []byte)
	Pending() bool
	Flush()
	FlushPartial()
	Command(text string)
	Close()
}

// Stream is a Log that filters the output of one process, and of its background processes.
type Stream struct {
	Log
	job       *Job
	masksOnly bool // all other commands are ordinary output

	mode    lineMode
	line    []byte // the unfinished line, or its start
	tail    []byte // the end of a passing line, which may start workflowcmd.AddMask
	filter  workflowcmd.Filter
	matches matchState

	mu       sync.Mutex // background processes keep writing after the step has ended
	effects  Effects
	unsecure bool
}

// lineMode says what happens to the rest of the current line.
type lineMode uint8

const (
	undecided lineMode = iota // it is held, and may become a command
	passing                   // it goes to the log
	holding                   // it is held until it ends
	dropping                  // it is too long for a command
	masking                   // it is the value of an add-mask inside the line
)

// Stream returns the filter for a process. unsecure allows set-env and add-path.
func (j *Job) Stream(log Log, unsecure bool) *Stream {
	return &Stream{Log: log, job: j, unsecure: unsecure}
}

// MaskStream returns a filter that runs only add-mask, for the steps of narwhal.yml that are not scripts or actions.
func MaskStream(log Log, addMask func(value string) error) *Stream {
	return &Stream{Log: log, job: &Job{AddMask: addMask}, masksOnly: true}
}

// Write consumes the next chunk of output.
func (s *Stream) Write(p []byte) {
	if len(s.line) > 0 && s.job.hasMatchers() { // they need the whole line
		p = s.writeLine(p)
	}

	if lines := p[:bytes.LastIndexByte(p, '\n')+1]; s.hasNoCommand(lines) {
		s.writePlain(lines)
		s.startLine()
		p = p[len(lines):]
	}

	for len(p) > 0 {
		if n := s.plainLines(p); n > 0 {
			s.writePlain(p[:n])
			p = p[n:]
		} else {
			p = s.writeLine(p)
		}
	}
}

// writeLine consumes p up to the end of the current line, and returns the rest.
func (s *Stream) writeLine(p []byte) []byte {
	part, rest, ended := bytes.Cut(p, []byte{'\n'})
	s.consume(part)
	if ended {
		s.endLine("\n")
	}
	return rest
}

// writePlain writes complete lines without commands to the log, and the annotations of the matchers between them.
func (s *Stream) writePlain(lines []byte) {
	if !s.job.hasMatchers() {
		s.Log.Write(lines)
		return
	}

	written, end := 0, 0
	for line := range bytes.Lines(lines) {
		end += len(line)
		for _, annotation := range s.matches.next(s.job, line[:len(line)-1]) {
			s.Log.Write(lines[written:end])
			s.println(annotation.String())
			written = end
		}
	}
	s.Log.Write(lines[written:])
}

// hasNoCommand is a quick test that lines end the current line, and have no command. It holds for most output.
func (s *Stream) hasNoCommand(lines []byte) bool {
	mayBeCommand := len(s.line) > 0 && (s.mode != passing || classify(s.line) == holding)
	if len(lines) == 0 || mayBeCommand {
		return false
	}

	mayEndDelimiter := lines[0] == ':'
	return !mayEndDelimiter && !bytes.Contains(lines, []byte("::")) && !bytes.Contains(lines, []byte("##["))
}

// plainLines returns the length of the complete lines at the start of p that have no command.
func (s *Stream) plainLines(p []byte) (n int) {
	if s.mode != undecided || len(s.line) > 0 {
		return 0
	}
	for {
		end := bytes.IndexByte(p[n:], '\n')
		if end < 0 {
			return n
		}

		line := p[n : n+end]
		mayBeCommand := classify(line) == holding && line[0] != '+'
		if mayBeCommand || bytes.Contains(line, []byte(workflowcmd.AddMask)) {
			return n
		}
		n += end + 1
	}
}

// classify returns the mode of a line with the given start.
func classify(start []byte) lineMode {
	text := bytes.TrimLeft(start[:min(len(start), maxIndent)], " \t\r")
	if len(text) > 0 && text[0] != ':' && text[0] != '#' && text[0] != '+' || len(text) == 0 && len(start) >= maxIndent {
		return passing
	}
	head := string(text[:min(len(text), len("##["))])
	switch {
	case bytes.HasPrefix(text, []byte("::")), head == "##[", bytes.HasPrefix(start, []byte("+")) && isTrace(start):
		return holding
	case workflowcmd.MayStart(head), workflowcmd.MayStartLegacy(head), len(bytes.TrimLeft(start, "+")) == 0 && len(start) < 8:
		return undecided
	}
	return passing
}

// isTrace reports whether a line starts like one of `set -x`, which shows the arguments of a command before it runs.
func isTrace(line []byte) bool { return bytes.HasPrefix(bytes.TrimLeft(line, "+"), []byte(" ")) }

// mayStartMask reports whether a held line may become an add-mask, or its trace.
func mayStartMask(line []byte) bool {
	const want = "add-mask"
	name := bytes.TrimLeft(bytes.TrimLeft(line, " \t\r"), ":#[")
	n := min(len(name), len(want))
	return line[0] == '+' || bytes.EqualFold(name[:n], []byte(want[:n]))
}

// consume adds text without a line feed to the current line.
func (s *Stream) consume(text []byte) {
	switch s.mode {
	case dropping:
		return
	case passing:
		s.extend(text, maxMatchedLine)
		s.pass(text)
		return
	case masking:
		s.extend(text, maxInnerMask)
		return
	}
	s.line = append(s.line, text...)
	if s.mode == undecided {
		s.mode = classify(s.line)
	}
	if s.mode == holding && s.masksOnly && !mayStartMask(s.line) {
		s.mode = passing
	}
	if s.mode == holding && len(s.line) > maxCommand {
		s.mode = passing
		if c, ok := parse(string(s.line)); ok && handlers[c.Name] != nil && s.handles(c) {
			s.mode = dropping
			s.fail(fmt.Errorf("::%s:: is longer than %d KiB; pass the data in a file", c.Name, maxCommand>>10))
		}
	}
	if s.mode == passing {
		s.pass(s.line)
	}
}

// extend adds text to the current line, until that exceeds limit.
func (s *Stream) extend(text []byte, limit int) {
	s.line = append(s.line, text[:min(len(text), max(limit+1-len(s.line), 0))]...)
}

// pass writes text to the log, up to the value of an add-mask. GitHub reads standard error through another pipe, so an
// unfinished line there does not hide the command.
func (s *Stream) pass(text []byte) {
	s.tail = append(s.tail, text...)
	_, value, found := bytes.Cut(s.tail, []byte(workflowcmd.AddMask))
	s.Log.Write(text[:len(text)-len(value)])
	if found {
		s.mode, s.line = masking, append(append(s.line[:0], workflowcmd.AddMask...), value...)
	}
	s.tail = append(s.tail[:0], s.tail[max(len(s.tail)-len(workflowcmd.AddMask), 0):]...)
}

// endLine processes the current line. ending is its line feed, if it has one.
func (s *Stream) endLine(ending string) {
	line, mode := s.line, s.mode
	s.startLine()

	switch {
	case mode == masking:
		s.addInnerMask(string(line))
		s.Log.Write([]byte(mask.Stars + ending))
		return
	case mode == dropping, mode != passing && s.run(string(line)):
		return
	case mode == passing:
		if s.masksOnly && classify(line) == holding && !mayStartMask(line) {
			s.run(string(line)) // it may stop or resume commands
		}
		s.Log.Write([]byte(ending))
	case hasInnerMask(line):
		s.pass(line)
		s.endLine(ending)
		return
	default:
		s.Log.Write([]byte(hideTracedMask(string(line)) + ending))
	}
	for _, annotation := range s.matches.next(s.job, line) {
		if ending == "" {
			s.Log.Flush()
		}
		s.println(annotation.String())
	}
}

func (s *Stream) startLine() {
	s.line = s.line[:0]
	s.tail = s.tail[:0]
	s.mode = undecided
}

// hasInnerMask reports whether a held line that is not a trace has an add-mask after other text.
func hasInnerMask(line []byte) bool {
	return bytes.Index(bytes.TrimSpace(line), []byte(workflowcmd.AddMask)) > 0 && line[0] != '+'
}

func (s *Stream) println(line string) { s.Log.Write([]byte(line + "\n")) }

// Flush ends the unfinished line. A command without a line feed takes effect.
func (s *Stream) Flush() {
	if len(s.line) > 0 {
		s.endLine("")
	}
	s.Log.Flush()
}

// Command ends the unfinished line, and echoes the next command of a step.
func (s *Stream) Command(text string) {
	s.Flush()
	s.Log.Command(workflowcmd.HideLiteralMasks(text))
}

// Close ends the stream.
func (s *Stream) Close() {
	s.Flush()
	s.Log.Close()
}
