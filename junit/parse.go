package junit

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/xmlfile"
	"github.com/codepr/narwhal/joblog/mask"
)

// Limits on reports.
const (
	MaxSize  = 32 << 20 // bytes that Parse reads
	MaxDepth = 64       // nested elements
	MaxTests = 100_000  // in all reports of one attempt
)

// maxAdded limits the size of a report that Reports.Add reads, in bytes.
const maxAdded = 256 << 20

// result is the outcome of a test.
type result int

const (
	passed result = iota
	failed
	skipped
)

// testCase is one test in a report.
type testCase struct {
	fsm.TestCase
	result    result
	isError   bool // the failure is an <error> element
	flaky     bool // failed at first, then passed on a rerun
	isTodo    bool // Node.js runs such a test, but ignores its failure
	exactName bool // the name is neither empty nor truncated, so it identifies the test

	file       string // the test's source file, if the report names it
	outerSuite string // the enclosing testsuite, which some tools name after the file

	scope, host string // see identity.go
	state       *testState

	// See repeats.go.
	repetition  repetition
	suiteNumber int
	suiteRun    string
}

// suite describes the enclosing suites. An inner suite's attributes replace those of an outer one.
type suite struct {
	name, file, host string
	scopeFile, path  string // the parts of a scope: the file, and the names of all enclosing suites
	number           int    // within the report
	run              string // the timestamp, or else the duration, which differ between two runs of the suite
	repetition       repetition
}

// parser parses one report.
type parser struct {
	xml     *xmlfile.Decoder
	secrets *mask.Set
	emit    func(testCase) error // called for each test
	suite   suite
	suites  int // the number of suites so far
	depth   int
}

// limitedReader is like io.LimitedReader, but returns an error instead of io.EOF at the limit.
type limitedReader struct {
	r           io.Reader
	left, limit int64
}

func (l *limitedReader) Read(p []byte) (int, error) {
	if l.left <= 0 {
		return 0, fmt.Errorf("the report is larger than %d bytes", l.limit)
	}
	n, err := l.r.Read(p[:min(int64(len(p)), l.left)])
	l.left -= int64(n)
	return n, err
}

// parse calls emit for each test in the report, and stops if emit returns an error. Secrets are masked in the tests,
// but not in the returned error.
func parse(r io.Reader, limit int64, secrets *mask.Set, emit func(testCase) error) error {
	decoder, err := xmlfile.NewDecoder(&limitedReader{r, limit + 1, limit})
	if err != nil {
		return err
	}
	p := &parser{xml: decoder, secrets: secrets, emit: emit}
	root, err := p.root()
	if err != nil {
		return err
	}
	return p.readSuite(root)
}

// root finds the outermost element.
func (p *parser) root() (xml.StartElement, error) {
	for {
		token, err := p.xml.Token()
		if errors.Is(err, io.EOF) {
			return xml.StartElement{}, errors.New("the report is empty")
		}
		if err != nil {
			return xml.StartElement{}, err
		}
		if start, ok := token.(xml.StartElement); ok {
			if name := start.Name.Local; name != "testsuites" && name != "testsuite" {
				return start, fmt.Errorf("not a JUnit report: the root element is <%s>", name)
			}
			return start, nil
		}
	}
}

// readSuite reads a testsuite or testsuites element to its end.
func (p *parser) readSuite(start xml.StartElement) error {
	if p.depth++; p.depth > MaxDepth {
		return fmt.Errorf("elements are nested more than %d levels deep", MaxDepth)
	}
	defer func() { p.depth-- }()
	defer func(outer suite) { p.suite = outer }(p.suite)

	p.suite.repetition = cmp.Or(repetitionOf(xmlfile.Attr(start, "name")), p.suite.repetition)
	if start.Name.Local == "testsuite" {
		p.enterSuite(start)
	}

	for {
		token, err := p.token()
		if err != nil {
			return err
		}
		switch token := token.(type) {
		case xml.EndElement:
			return nil
		case xml.StartElement:
			if err := p.child(token); err != nil {
				return err
			}
		}
	}
}

// child reads a child element of a suite.
func (p *parser) child(start xml.StartElement) error {
	switch start.Name.Local {
	case "testcase":
		return p.readTestCase(start)
	case "testsuite", "testsuites":
		return p.readSuite(start)
	case "failure", "error": // the suite itself failed, for example during setup
		text, err := p.failureText(start)
		if err != nil {
			return err
		}
		c := p.newTest(start, "(suite)")
		c.result, c.Text = failed, text
		return p.emit(c)
	}
	return p.skip()
}

// token returns the next token inside an element. The end of the input is an error there.
func (p *parser) token() (xml.Token, error) {
	token, err := p.xml.Token()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return token, err
}

// skip reads to the end of the element that has just started.
func (p *parser) skip() error {
	for depth := 1; depth > 0; {
		token, err := p.token()
		if err != nil {
			return err
		}
		switch token.(type) {
		case xml.StartElement:
			depth++
		case xml.EndElement:
			depth--
		}
		if p.depth+depth > MaxDepth {
			return fmt.Errorf("elements are nested more than %d levels deep", MaxDepth)
		}
	}
	return nil
}

func (p *parser) enterSuite(start xml.StartElement) {
	outer, name := p.suite, p.attr(start, "name")
	p.suites++
	p.suite = suite{
		name:      cmp.Or(name, outer.name),
		file:      cmp.Or(xmlfile.Attr(start, "file"), outer.file),
		host:      cmp.Or(shorten(oneLine(p.attr(start, "hostname"))), outer.host),
		scopeFile: cmp.Or(scopeName(p.attr(start, "file")), outer.scopeFile),
		path:      joinScope(outer.path, scopeName(name)),

		number:     p.suites,
		run:        shorten(cmp.Or(xmlfile.Attr(start, "timestamp"), xmlfile.Attr(start, "time"), outer.run)),
		repetition: outer.repetition,
	}
}

// newTest returns a test of the current suite.
func (p *parser) newTest(start xml.StartElement, name string) testCase {
	class := cmp.Or(p.attr(start, "classname"), p.suite.name)
	scope := []string{cmp.Or(scopeName(p.attr(start, "file")), p.suite.scopeFile), p.suite.path}
	scope = slices.DeleteFunc(scope, func(part string) bool { return part == class })

	return testCase{
		TestCase:   fsm.TestCase{Suite: class, Name: name},
		file:       cmp.Or(xmlfile.Attr(start, "file"), p.suite.file),
		outerSuite: p.suite.name,
		scope:      joinScope(scope...),
		host:       p.suite.host,

		repetition:  p.suite.repetition,
		suiteNumber: p.suite.number,
		suiteRun:    p.suite.run,
	}
}

// readTestCase reads a testcase element to its end.
func (p *parser) readTestCase(start xml.StartElement) error {
	c := p.newTest(start, p.attr(start, "name"))
	c.Time = parseSeconds(xmlfile.Attr(start, "time"))
	if notRun(xmlfile.Attr(start, "status")) || notRun(xmlfile.Attr(start, "result")) {
		c.result = skipped
	}
	for {
		token, err := p.token()
		if err != nil {
			return err
		}
		switch token := token.(type) {
		case xml.EndElement:
			return p.emit(c)
		case xml.StartElement:
			if err := p.testChild(&c, token); err != nil {
				return err
			}
		}
	}
}

// testChild reads a child element of a testcase. Once a test has failed, later elements do not change its result.
func (p *parser) testChild(c *testCase, start xml.StartElement) error {
	switch start.Name.Local {
	case "failure", "error":
		text, err := p.failureText(start)
		if !c.isTodo && (c.result != failed || c.Text == "") {
			c.result, c.Text = failed, text
			c.isError = start.Name.Local == "error"
		}
		return err
	case "flakyFailure", "flakyError": // a failed run before the one that passed
		text, err := p.failureText(start)
		if c.result == passed && !c.flaky {
			c.flaky, c.Text = true, text
		}
		return err
	case "skipped", "disabled", "ignored":
		if c.result == passed {
			c.result = skipped
			c.isTodo = xmlfile.Attr(start, "type") == "todo"
		}
	}
	return p.skip()
}

// failureText returns a failure's message attribute and body. It omits the message if the body contains it.
func (p *parser) failureText(start xml.StartElement) (string, error) {
	message := display.Truncate(p.attr(start, "message"), fsm.MaxFailureText)
	body := maskedText{stream: p.secrets.Stream(), limit: 2 * fsm.MaxFailureText}
	for depth := 1; depth > 0; {
		token, err := p.token()
		if err != nil {
			return "", err
		}
		switch token := token.(type) {
		case xml.StartElement:
			if depth++; p.depth+depth > MaxDepth {
				return "", fmt.Errorf("elements are nested more than %d levels deep", MaxDepth)
			}
		case xml.EndElement:
			depth--
		case xml.CharData:
			if depth == 1 {
				body.add(token)
			}
		}
	}
	text := body.text()
	switch {
	case strings.TrimSpace(text) == "":
		text = message
	case message != "" && !strings.Contains(text, message):
		text = message + "\n" + text
	}
	if text == "" {
		text = p.attr(start, "type")
	}
	return text, nil
}

// attr returns an attribute's value, masked and trimmed.
func (p *parser) attr(e xml.StartElement, name string) string {
	return strings.TrimSpace(maskSecrets(p.secrets, xmlfile.Attr(e, name)))
}

const maxTestTime = 1000 * time.Hour

// parseSeconds parses a time attribute. It accepts "1.5", "1,234.567" (Surefire's format from 1,000 seconds on) and
// "0,123" (locales with a decimal comma). It returns zero for invalid input.
func parseSeconds(s string) time.Duration {
	s = strings.TrimSuffix(strings.TrimSpace(s), "s")
	if whole, part, ok := strings.Cut(s, ","); ok {
		if strings.ContainsAny(part, ",.") || len(part) == 3 && whole != "0" && whole != "" {
			s = strings.ReplaceAll(s, ",", "")
		} else {
			s = whole + "." + part
		}
	}
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(n) || n <= 0 {
		return 0
	}
	return time.Duration(min(n, maxTestTime.Seconds()) * float64(time.Second))
}
