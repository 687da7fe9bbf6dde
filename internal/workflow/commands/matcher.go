package commands

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dlclark/regexp2"

	"github.com/codepr/narwhal/internal/lib/textfile"
)

const (
	maxMatcherFile = 1 << 20
	maxMatchers    = 100
	// matchTimeout limits one pattern on one line. A matcher that exceeds it is turned off.
	matchTimeout = time.Second
)

// matcher is a problem matcher: patterns for consecutive lines that describe one problem.
type matcher struct {
	Owner    string     `json:"owner"`
	Severity string     `json:"severity"`
	FromPath string     `json:"fromPath"`
	Patterns []*pattern `json:"pattern"`

	timedOut atomic.Bool
	ending   *nfaNode // for the last pattern
}

// pattern matches one line. Its numbers name the groups with the parts of a problem.
type pattern struct {
	Regexp                                                string
	File, FromPath, Line, Column, Severity, Code, Message *int
	// Loop lets each further line that matches report a problem.
	Loop bool

	compiled *regexp2.Regexp
}

func (j *Job) currentMatchers() []*matcher {
	if list := j.matchers.Load(); list != nil {
		return *list
	}
	return nil
}

func (j *Job) hasMatchers() bool { return len(j.currentMatchers()) > 0 }

func (j *Job) addMatchers(path string) error {
	added, err := j.readMatchers(path)
	if err != nil {
		return err
	}
	return j.replaceMatchers(added, added)
}

// removeMatchers removes the matcher of an owner, or else those of a file.
func (j *Job) removeMatchers(owner, path string) (err error) {
	removed := []*matcher{{Owner: owner}}
	if owner == "" {
		if removed, err = j.readMatchers(path); err != nil {
			return err
		}
	}
	return j.replaceMatchers(removed, nil)
}

// replaceMatchers removes the matchers with the owners of removed, and adds others.
func (j *Job) replaceMatchers(removed, added []*matcher) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	list := slices.Clone(added)
	for _, m := range j.currentMatchers() {
		if !slices.ContainsFunc(removed, func(r *matcher) bool { return strings.EqualFold(r.Owner, m.Owner) }) {
			list = append(list, m)
		}
	}
	if len(list) > maxMatchers {
		return fmt.Errorf("the job has more than %d problem matchers; remove some with ::remove-matcher::", maxMatchers)
	}
	j.matchers.Store(&list)
	return nil
}

func (j *Job) readMatchers(path string) ([]*matcher, error) {
	f, err := os.OpenFile(j.absolute(path), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not block the log
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%q is not a file; give the path of the matcher's JSON file", path)
	}
	data, err := io.ReadAll(io.LimitReader(f, maxMatcherFile))
	if err != nil {
		return nil, err
	}
	var file struct{ ProblemMatcher []*matcher }
	if err := json.Unmarshal(textfile.Decode(data), &file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, m := range file.ProblemMatcher {
		if err := m.compile(); err != nil {
			return nil, fmt.Errorf("%s: matcher %d: %w", path, i+1, err)
		}
	}
	return file.ProblemMatcher, nil
}

func (j *Job) absolute(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(j.Workspace, path)
}

func (m *matcher) compile() (err error) {
	switch {
	case m == nil || m.Owner == "":
		return errors.New(`it has no "owner"`)
	case slices.Contains(m.Patterns, nil), !slices.ContainsFunc(m.Patterns, func(p *pattern) bool { return p.Message != nil }):
		return errors.New(`it needs a "pattern" with "regexp" and "message"`)
	}
	for _, p := range m.Patterns {
		if p.compiled, err = regexp2.Compile(p.Regexp, regexp2.ECMAScript); err != nil {
			return err
		}
		p.compiled.MatchTimeout = matchTimeout
	}

	m.ending, err = newNFA(m.Patterns[len(m.Patterns)-1].Regexp)
	return err
}

// problem holds the parts that the patterns of a matcher have found.
type problem struct{ file, fromPath, line, column, severity, code, message string }

// match returns the problem that results if line continues start, or nil.
func (m *matcher) match(p *pattern, line string, start problem) *problem {
	found, err := p.compiled.FindStringMatch(line)
	if err != nil {
		m.timedOut.Store(true)
	}
	if found == nil {
		return nil
	}
	part := func(earlier string, group *int) string {
		if group == nil || found.GroupByNumber(*group) == nil {
			return earlier
		}
		return cmp.Or(earlier, found.GroupByNumber(*group).String())
	}
	return &problem{
		file: part(start.file, p.File), fromPath: part(start.fromPath, p.FromPath), line: part(start.line, p.Line),
		column: part(start.column, p.Column), severity: part(start.severity, p.Severity), code: part(start.code, p.Code),
		message: part(start.message, p.Message),
	}
}
