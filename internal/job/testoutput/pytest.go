package testoutput

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// pytestParser reads a session of pytest. A test's suite is its file.
type pytestParser struct {
	run     Results
	section string // the last heading between equals signs
	nested  int    // the number of open sessions in a test's captured output
	stopped bool   // the session ended before its last test

	tracebacks []*failure // named by their headings; the suite is the file of the first frame
	current    *failure   // nil outside a traceback
}

// The sections of pytest's output.
const (
	pytestProgress = "test session starts"
	pytestSummary  = "short test summary info"
)

var (
	pytestEnd = lazyregexp.New(
		`^(?:\d+ (?:subtests )?(?:failed|passed|skipped|deselected|xfailed|xpassed|warnings?|errors?|rerun),? |` +
			`no tests ran )+in \d+\.\d+(?:s| seconds)`)
	pytestHeading = lazyregexp.New(`^_+ (?:ERROR at \w+ of )?(.*[^_ ].*) _+$`)
	pytestFrame   = lazyregexp.New(`^(\S+\.py):\d+:`)
	pytestFailure = lazyregexp.New(`^(?:FAILED|ERROR) ([^\s:]+)(?:::([^\s\[]+(?:\[.*?\])?))?(?: - (.*))?$`)
)

func (p *pytestParser) add(line string, to *Results) {
	title, isHeading := line, strings.HasPrefix(line, "=") && strings.HasSuffix(line, "=")
	if isHeading {
		title = strings.Trim(line, "= ")
	}
	isEnd := strings.Contains(title, " in ") && pytestEnd.MatchString(title)

	switch {
	case title == pytestProgress && p.inTracebacks():
		p.nested++
	case p.nested > 0:
		if isEnd {
			p.nested--
		}
	case title == pytestProgress:
		*p = pytestParser{section: title}
	case isEnd:
		p.run.addCounts(title)
		to.add(p.results())
		*p = pytestParser{}
	case isHeading:
		p.addHeading(title)
	default:
		p.addToSection(line)
	}
}

// addHeading starts a section. Other headings are those of plugins, or part of a test's output.
func (p *pytestParser) addHeading(title string) {
	p.current = nil

	switch title {
	case "FAILURES", "ERRORS", "XFAILURES", "PASSES", "XPASSES", "RERUNS", "warnings summary", pytestSummary:
		p.section = title
	}
}

func (p *pytestParser) inTracebacks() bool { return p.section == "FAILURES" || p.section == "ERRORS" }

func (p *pytestParser) addToSection(line string) {
	switch {
	case strings.HasPrefix(line, "!!!"):
		p.stopped = true
	case p.section == pytestProgress:
		p.addProgress(line)
	case p.inTracebacks():
		p.addTraceback(line)
	case p.section == pytestSummary:
		if m := pytestFailure.FindStringSubmatch(line); m != nil {
			failed := fsm.TestCase{Suite: m[1], Name: cmp.Or(m[2], wholeSuite), Text: m[3]}
			p.run.Failed = appendLimited(p.run.Failed, failed)
		}
	}
}

// addProgress reads "a.py .F", "a.py::test PASSED", or pytest-xdist's "[gw0] [ 50%] PASSED a.py::test".
func (p *pytestParser) addProgress(line string) {
	id, after, passed := strings.Cut(line, " PASSED")
	if strings.HasPrefix(line, "[gw") {
		id = strings.TrimSpace(after)
	}

	file, name, named := strings.Cut(id, "::")
	if passed && named {
		p.run.Passed = appendLimited(p.run.Passed, fsm.TestCase{Suite: file, Name: name})
	}

	if file, _, _ = strings.Cut(file, " "); strings.HasSuffix(file, ".py") {
		p.run.Finished = appendLimited(p.run.Finished, file)
	}
}

// addTraceback keeps the failed statements, the errors and their places. It omits the other source lines.
func (p *pytestParser) addTraceback(line string) {
	if m := pytestHeading.FindStringSubmatch(line); m != nil {
		p.current = &failure{name: m[1]}
		if file, ok := strings.CutPrefix(m[1], "ERROR collecting "); ok {
			p.current = &failure{suite: file, name: wholeSuite}
		}
		p.tracebacks = appendLimited(p.tracebacks, p.current)
		return
	}

	switch frame := pytestFrame.FindStringSubmatch(line); {
	case p.current == nil:
	case strings.HasPrefix(line, "---"): // captured output follows
		p.current = nil
	case frame != nil:
		p.current.suite = cmp.Or(p.current.suite, frame[1])
		p.current.text.add(line)
	case strings.HasPrefix(line, "E "), strings.HasPrefix(line, "> "):
		p.current.text.add(line)
	}
}

func (p *pytestParser) results() Results {
	if p.stopped {
		p.run.Finished = nil
	}

	if len(p.run.Failed) == 0 { // the option -r can leave them out of the summary
		for _, f := range p.tracebacks {
			f.name = pytestName(f.name)
			p.run.Failed = append(p.run.Failed, f.testCase())
		}
		return p.run
	}

	texts := make(map[string][]string) // several files can have a test of one name
	for _, f := range p.tracebacks {
		name := pytestName(f.name)
		texts[name] = append(texts[name], f.text.String())
	}

	for i, c := range p.run.Failed {
		if list := texts[c.Name]; len(list) > 0 {
			p.run.Failed[i].Text = cmp.Or(list[0], c.Text)
			texts[c.Name] = list[1:]
		}
	}
	return p.run
}

// pytestName converts a traceback's heading such as "TestRound.test_half[0.5]" to the test's name.
func pytestName(heading string) string {
	function, _, _ := strings.Cut(heading, "[")
	return strings.ReplaceAll(function, ".", "::") + heading[len(function):]
}
