package testoutput

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// tapParser reads the Test Anything Protocol. A subtest is indented, and precedes the result of its parent. A test's
// suite consists of the names of its parents.
type tapParser struct {
	hasVersion, hasPlan bool

	points  []*tapPoint
	current *tapPoint // receives the next diagnostics
	inYAML  bool
	comment string // the last one; tape names a test in a comment, and its assertions in the results
}

// tapPoint is a result.
type tapPoint struct {
	failure
	indent          int
	failed, skipped bool
}

// maxTAPIndent limits the depth of subtests.
const maxTAPIndent = 40

var (
	tapResult = lazyregexp.New(`^(not )?ok (\d+)( -)?(?: (.*?))??(?: # (?i:(skip|todo).*|time=.*))?$`)
	tapPlan   = lazyregexp.New(`^1\.\.\d+(?: #.*)?$`)
	// tapDirectory matches the directory in the name that Node.js gives to a whole file. It differs between jobs.
	tapDirectory = lazyregexp.New(`^/\S*/([^/\s]+\.[cm]?[jt]s)$`)
)

func (p *tapParser) add(line string, to *Results) {
	indent := indentOf(line)
	text := line[indent:]

	if p.addYAML(line, indent) {
		return
	}

	switch {
	case strings.HasPrefix(line, "TAP version "):
		p.end(to)
		p.hasVersion = true
	case strings.HasPrefix(line, "1..") && tapPlan.MatchString(line):
		p.hasPlan = true
		p.current = nil
	case strings.HasPrefix(text, "ok "), strings.HasPrefix(text, "not ok "):
		p.addResult(text, indent)
	case strings.HasPrefix(text, "# Subtest"):
		p.current = nil
	case strings.HasPrefix(text, "# ") && p.current != nil && p.current.failed:
		p.current.text.add(text[1:])
	case strings.HasPrefix(line, "# "):
		p.comment = line[2:]
	}
}

// addYAML reports whether a line belongs to the YAML block after a result.
func (p *tapParser) addYAML(line string, indent int) bool {
	text := line[indent:]

	switch {
	case p.current == nil || text != "" && indent <= p.current.indent:
		p.inYAML = false
		return false
	case !p.inYAML:
		p.inYAML = text == "---"
		return p.inYAML
	case text == "..." && indent <= p.current.indent+2:
		p.current = nil
	case p.current.failed && !strings.HasPrefix(text, "duration_ms:"):
		p.current.text.add(line)
	}
	return true
}

func (p *tapParser) addResult(text string, indent int) {
	m := tapResult.FindStringSubmatch(text)
	if m == nil || indent > maxTAPIndent {
		return
	}

	name := tapDirectory.ReplaceAllString(strings.ReplaceAll(m[4], `\#`, "#"), "$1")
	point := &tapPoint{indent: indent, skipped: m[5] != "", failed: m[1] != "" && m[5] == ""}
	point.name = cmp.Or(name, "test "+m[2])
	if isTape := p.hasVersion && m[3] == ""; isTape {
		point.suite = p.comment
	}
	p.current = point

	subtests := p.adoptSubtests(point)
	failedItself := point.failed && !slices.ContainsFunc(subtests, func(s *tapPoint) bool { return s.failed })
	if len(subtests) == 0 || failedItself {
		p.points = appendLimited(p.points, point)
	}
}

// adoptSubtests adds the name of parent to the suites of its subtests, and returns those.
func (p *tapParser) adoptSubtests(parent *tapPoint) []*tapPoint {
	first := len(p.points)
	for first > 0 && p.points[first-1].indent > parent.indent {
		first--
	}

	for _, s := range p.points[first:] {
		s.indent = parent.indent
		if s.failed && parent.skipped {
			s.failed, s.skipped = false, true
		}

		switch {
		case s.suite == "":
			s.suite = parent.name
		case len(parent.name)+len(s.suite) < partSize: // each subtest has its own copy
			s.suite = parent.name + " › " + s.suite
		}
	}
	return p.points[first:]
}

// end adds the results so far, if they are those of a TAP stream.
func (p *tapParser) end(to *Results) {
	var r Results
	for _, point := range p.points {
		switch {
		case point.skipped:
			r.SkipCount++
		case point.failed:
			r.Failed = append(r.Failed, point.testCase())
		default:
			r.Passed = append(r.Passed, point.testCase())
			r.PassCount++
		}
	}

	if p.hasVersion || p.hasPlan {
		to.add(r)
	}
	*p = tapParser{}
}
