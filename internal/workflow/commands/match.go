package commands

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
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
type matchState struct {
	// started holds, for each pattern of a matcher but the last, the problem if the previous line matched it.
	started  map[*matcher][]*problem
	reported map[string]int // by level
}

// next applies the job's matchers to a line, and returns the annotation to print after it.
func (s *matchState) next(j *Job, raw []byte) (annotation workflowcmd.Command, ok bool) {
	if !j.hasMatchers() || len(raw) > maxMatchedLine {
		clear(s.started)
		return annotation, false
	}
	if s.started == nil {
		s.started, s.reported = make(map[*matcher][]*problem), make(map[string]int)
	}
	line := ansi.Text(strings.TrimSuffix(string(raw), "\r"))
	for _, m := range j.currentMatchers() {
		if m.timedOut.Load() {
			continue
		}
		p := s.advance(m, line)
		if m.timedOut.Load() {
			return workflowcmd.New("warning", fmt.Sprintf("the problem matcher %q is too slow, and is turned off", m.Owner)), true
		}
		if p != nil {
			return s.report(j, m, p)
		}
	}
	return annotation, false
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

func (s *matchState) report(j *Job, m *matcher, p *problem) (annotation workflowcmd.Command, ok bool) {
	level := strings.ToLower(cmp.Or(p.severity, m.Severity, "error"))
	known := level == "error" || level == "warning" || level == "notice"
	if !known || strings.TrimSpace(p.message) == "" || s.reported[level] == maxProblems {
		return annotation, false
	}
	s.reported[level]++
	annotation = workflowcmd.New(level, p.message)
	if file := j.sourceFile(p.file, cmp.Or(p.fromPath, m.FromPath)); file != "" {
		annotation = annotation.With("file", file).With("line", p.line).With("col", p.column)
	}
	return annotation.With("title", strings.TrimSpace(p.code)), true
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
