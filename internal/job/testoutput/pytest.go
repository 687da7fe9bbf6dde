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

	// A test is in both lists if it fails, and then its teardown does.
	failures, errors pytestList
	current          *failure // nil outside a traceback
}

// pytestList holds the failures or the errors of a session.
type pytestList struct {
	tracebacks []*failure     // the suite is the file of the first frame
	summary    []fsm.TestCase // the name may still be followed by the message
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
	pytestFile    = lazyregexp.New(`^([^\s:][^:]*?\.py)(?: |$)`)
	pytestFrame   = lazyregexp.New(`^([^\s:][^:]*\.py):\d+:`)
	pytestFailure = lazyregexp.New(`^(FAILED|ERROR) ([^\s:]+|[^:]+?\.py)(?:::(\S.*)| - (.*))?$`)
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
	case "FAILURES", "ERRORS", "XFAILURES", "PASSES", "XPASSES", "RERUNS", pytestSummary,
		"warnings summary", "tests coverage":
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
			list := p.list(m[1])
			list.summary = appendLimited(list.summary, fsm.TestCase{Suite: m[2], Name: cmp.Or(m[3], wholeSuite), Text: m[4]})
		}
	}
}

// list returns the list for a section, or for the first word of a line in the summary.
func (p *pytestParser) list(kind string) *pytestList {
	if strings.HasPrefix(kind, "ERROR") {
		return &p.errors
	}
	return &p.failures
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

	if m := pytestFile.FindStringSubmatch(file); m != nil {
		p.run.Finished = appendLimited(p.run.Finished, m[1])
	}
}

// addTraceback keeps the failed statements, the errors and their places. It omits the other source lines.
func (p *pytestParser) addTraceback(line string) {
	if m := pytestHeading.FindStringSubmatch(line); m != nil {
		p.current = &failure{name: pytestName(m[1])}
		if file, ok := strings.CutPrefix(m[1], "ERROR collecting "); ok {
			p.current = &failure{suite: file, name: wholeSuite}
		}

		list := p.list(p.section)
		list.tracebacks = appendLimited(list.tracebacks, p.current)
		return
	}

	switch frame := pytestFrame.FindStringSubmatch(line); {
	case p.current == nil:
	case strings.HasPrefix(line, "---"): // captured output follows
		p.current = nil
	case strings.HasPrefix(line, "E "), strings.HasPrefix(line, "> "):
		p.current.text.add(line)
	case frame != nil:
		p.current.suite = cmp.Or(p.current.suite, frame[1])
		p.current.text.add(line)
	}
}

func (p *pytestParser) results() Results {
	if p.stopped {
		p.run.Finished = nil
	}

	p.run.Failed = append(p.failures.tests(), p.errors.tests()...)
	return p.run
}

func (l *pytestList) tests() (tests []fsm.TestCase) {
	if len(l.summary) == 0 { // the option -r can leave them out of the summary
		for _, f := range l.tracebacks {
			tests = append(tests, f.testCase())
		}
		return tests
	}

	texts := make(map[string][]string) // several files can have a test of one name
	for _, f := range l.tracebacks {
		texts[f.name] = append(texts[f.name], f.text.String())
	}

	for _, c := range l.summary {
		name, text := cutPytestMessage(c.Name, texts)
		if list := texts[name]; len(list) > 0 {
			text = cmp.Or(list[0], text)
			texts[name] = list[1:]
		}
		tests = append(tests, fsm.TestCase{Suite: c.Suite, Name: name, Text: cmp.Or(text, c.Text)})
	}
	return tests
}

// cutPytestMessage splits "test_parse[a - b] - message". Both parts can contain any text, so it prefers a name that has
// a traceback.
func cutPytestMessage(line string, tracebacks map[string][]string) (name, text string) {
	const separator = " - "
	name = line

	for i := range min(len(line), partSize) {
		rest, ok := strings.CutPrefix(line[i:], separator)
		switch prefix := line[:i]; {
		case !ok:
		case len(tracebacks[prefix]) > 0:
			return prefix, rest
		case name == line && strings.Contains(prefix, "[") == strings.HasSuffix(prefix, "]"):
			name, text = prefix, rest
		}
	}

	if len(tracebacks[line]) > 0 {
		return line, ""
	}
	return name, text
}

// pytestName converts a traceback's heading such as "TestRound.test_half[0.5]" to the test's name.
func pytestName(heading string) string {
	function, _, _ := strings.Cut(heading, "[")
	return strings.ReplaceAll(function, ".", "::") + heading[len(function):]
}
