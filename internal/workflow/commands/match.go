package commands

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/joblog/ansi"
)

const (
	// maxMatchedLine is the length of the longest line that matchers see.
	maxMatchedLine = 4 << 10
	// maxProblems limits a process's annotations of each level, as at GitHub.
	maxProblems = 10
)

// matchState is the progress of the problem matchers in one stream.
//
// Only the last pattern of a matcher reports a problem, and few lines can match one. All other lines are deferred. They
// can only start a problem, so the last few of them determine the state.
type matchState struct {
	matchers []*matcher
	endings  *prefilter // for their last patterns

	// deferred is a ring with room for all patterns of the longest matcher but one. Its lines precede the current one.
	deferred      [][]byte
	deferredCount int // including the lines that have been overwritten

	// started holds, for each pattern of a matcher but the last, the problem if the previous line matched it.
	started  map[*matcher][]*problem
	reported map[string]int // by level
}

// next applies the job's matchers to a line, and returns the annotations to print after it.
func (s *matchState) next(j *Job, raw []byte) (annotations []workflowcmd.Command) {
	if current := j.currentMatchers(); !slices.Equal(current, s.matchers) {
		annotations = s.applyDeferred(j)
		s.setMatchers(current)
	}

	if len(s.matchers) == 0 || len(raw) > maxMatchedLine {
		clear(s.started)
		s.deferredCount = 0
		return annotations
	}

	raw = bytes.TrimSuffix(raw, []byte("\r"))
	if s.endings.mayMatch(raw) {
		// A line with control characters may match only until they are applied.
		if line := ansi.Text(string(raw)); line == string(raw) || s.endings.mayMatch([]byte(line)) {
			return slices.Concat(annotations, s.applyDeferred(j), s.apply(j, line))
		}
	}

	if len(s.deferred) > 0 {
		slot := &s.deferred[s.deferredCount%len(s.deferred)]
		*slot = append((*slot)[:0], raw...)
		s.deferredCount++
	}
	return annotations
}

func (s *matchState) setMatchers(matchers []*matcher) {
	if s.started == nil {
		s.started = make(map[*matcher][]*problem)
		s.reported = make(map[string]int)
	}

	longest := 1
	for _, m := range matchers {
		longest = max(longest, len(m.Patterns))
	}

	s.matchers = matchers
	s.deferred = make([][]byte, longest-1)
	s.setEndings()
}

// setEndings creates the prefilter. It leaves out the matchers for one line that can report no further problem: their
// matches only interrupt other matchers, which deferred lines also do.
func (s *matchState) setEndings() {
	var endings []*nfaNode
	for _, m := range s.matchers {
		hasOneLevel := len(m.Patterns) == 1 && m.Patterns[0].Severity == nil
		if !hasOneLevel || s.reported[m.level("")] < maxProblems {
			endings = append(endings, m.ending)
		}
	}
	s.endings = newPrefilter(endings)
}

// level returns the level of a problem whose patterns have found severity.
func (m *matcher) level(severity string) string {
	return strings.ToLower(cmp.Or(severity, m.Severity, "error"))
}

// applyDeferred applies the matchers to the deferred lines. It returns only warnings about slow matchers.
func (s *matchState) applyDeferred(j *Job) (annotations []workflowcmd.Command) {
	for i := max(s.deferredCount-len(s.deferred), 0); i < s.deferredCount; i++ {
		annotations = append(annotations, s.apply(j, ansi.Text(string(s.deferred[i%len(s.deferred)])))...)
	}

	s.deferredCount = 0
	return annotations
}

// apply runs the patterns on the text of a line, and returns at most one annotation.
func (s *matchState) apply(j *Job, line string) []workflowcmd.Command {
	for _, m := range s.matchers {
		if m.timedOut.Load() {
			continue
		}

		p := s.advance(m, line)
		if m.timedOut.Load() {
			message := fmt.Sprintf("the problem matcher %q is too slow, and is turned off", m.Owner)
			return []workflowcmd.Command{workflowcmd.New("warning", message)}
		}
		if p != nil {
			return s.report(j, m, p)
		}
	}
	return nil
}

// advance applies one matcher to a line, and returns the problem that the line completes, or nil.
func (s *matchState) advance(m *matcher, line string) *problem {
	last := len(m.Patterns) - 1
	started := s.started[m]
	if started == nil {
		started = make([]*problem, last)
		s.started[m] = started
	}
	for i := last; i >= 0; i-- {
		var found *problem
		if i == 0 {
			found = m.match(m.Patterns[i], line, problem{})
		} else if started[i-1] != nil {
			found = m.match(m.Patterns[i], line, *started[i-1])
		}
		if i < last {
			started[i] = found
		} else if found != nil {
			clear(s.started) // the line interrupts the other matchers
			if last > 0 && m.Patterns[last].Loop {
				clear(started[:last-1])
				s.started[m] = started
			}
			return found
		}
	}
	return nil
}

// report returns the annotation for a problem, or none.
func (s *matchState) report(j *Job, m *matcher, p *problem) []workflowcmd.Command {
	level := m.level(p.severity)
	known := level == "error" || level == "warning" || level == "notice"
	if !known || strings.TrimSpace(p.message) == "" || s.reported[level] == maxProblems {
		return nil
	}

	s.reported[level]++
	if s.reported[level] == maxProblems {
		s.setEndings()
	}

	annotation := workflowcmd.New(level, p.message)
	if file := j.sourceFile(p.file, cmp.Or(p.fromPath, m.FromPath)); file != "" {
		annotation = annotation.With("file", file).With("line", p.line).With("col", p.column)
	}
	return []workflowcmd.Command{annotation.With("title", strings.TrimSpace(p.code))}
}

// sourceFile returns the path of a problem's file in the workspace, or "" if there is no such file. A relative path
// starts at the directory of fromPath.
func (j *Job) sourceFile(path, fromPath string) string {
	if path = strings.TrimSpace(path); path == "" {
		return ""
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(fromPath), path)
	}
	path = j.absolute(path)
	relative, inside := strings.CutPrefix(path, j.Workspace+"/")
	if _, err := os.Stat(path); err != nil || !inside {
		return ""
	}
	return relative
}
