package testoutput

import (
	"encoding/json"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// goParser reads the output of go test for one package at a time. The package's name comes last.
type goParser struct {
	tests   map[string]*goTest
	order   []*goTest
	current *message // receives the next lines

	summarized bool   // the test binary has printed FAIL, which it does not after a panic
	timeout    string // the panic's line, while the running tests are listed
}

type goTest struct {
	fsm.TestCase
	status        string // PASS, FAIL or SKIP; empty while it runs
	text          message
	subtestFailed bool
	paused        bool // it waits to run in parallel
}

var (
	goPackageEnd = lazyregexp.New(`^(ok  |FAIL)\t(\S+)(\t\d+\.\d+s|\t\(cached\)| \[\w+ failed\])`)
	// goLateResult matches a result that follows a test's output which has no final line break.
	goLateResult = lazyregexp.New(`^(\S.*)(--- (?:PASS|FAIL|SKIP): \S+ \(\d+\.\d+s\))$`)
)

func (p *goParser) add(line string, to *Results) {
	if strings.HasSuffix(line, "s)") && strings.LastIndex(line, "--- ") > indentOf(line) {
		if m := goLateResult.FindStringSubmatch(line); m != nil {
			p.current.add(m[1])
			line = m[2]
		}
	}
	trimmed := strings.TrimLeft(line, " ")

	switch {
	case strings.HasPrefix(line, "=== "):
		p.announce(line)
	case strings.HasPrefix(trimmed, "--- ") && p.addResult(trimmed, trimmed != line):
	case strings.HasPrefix(line, "ok  \t"), strings.HasPrefix(line, "FAIL\t"):
		if m := goPackageEnd.FindStringSubmatch(line); m != nil {
			to.add(p.results(m[2], m[1] != "FAIL"))
			*p = goParser{}
		}
	case line == "FAIL":
		p.summarized = len(p.order) > 0 // the go command prints another one after the last package
		p.current = nil
	case strings.HasPrefix(line, "panic: test timed out"):
		p.timeout = line
		p.current = nil
	case p.timeout != "":
		p.addRunning(line)
	default:
		p.current.add(line)
	}
}

func (p *goParser) test(name string) *goTest {
	if t := p.tests[name]; t != nil {
		return t
	}

	t := &goTest{TestCase: fsm.TestCase{Name: name}}
	if p.tests == nil {
		p.tests = make(map[string]*goTest)
	}
	if len(p.order) < maxTests {
		p.tests[name] = t
		p.order = append(p.order, t)
	}
	return t
}

// announce reads a line such as "=== RUN   TestTotal".
func (p *goParser) announce(line string) {
	fields := strings.Fields(line)
	if len(fields) != 3 {
		return
	}

	switch fields[1] {
	case "RUN", "CONT", "NAME":
		t := p.test(fields[2])
		t.paused = false
		p.current = &t.text
	case "PAUSE":
		p.test(fields[2]).paused = true
	}
}

// addResult reads a line such as "--- FAIL: TestTotal (0.00s)". It returns false for any other line.
func (p *goParser) addResult(line string, indented bool) bool {
	fields := strings.Fields(line)
	if len(fields) != 4 {
		return false
	}

	status, name := strings.TrimSuffix(fields[1], ":"), fields[2]
	top, _, isSubtest := strings.Cut(name, "/")
	isQuoted := indented && (!isSubtest || p.tests[top] == nil)
	if isQuoted || status != "PASS" && status != "FAIL" && status != "SKIP" {
		return false
	}

	t := p.test(name)
	t.Time = parseDuration(strings.Trim(fields[3], "()"))
	p.current = nil

	switch {
	case status == "FAIL":
		p.fail(t)
		p.current = &t.text
	case t.status != "FAIL": // -count repeats a test
		t.status = status
		t.text = message{}
	}
	return true
}

// addRunning reads a line of the list of tests that follows a timeout.
func (p *goParser) addRunning(line string) {
	if line == "" {
		p.timeout = ""
	}

	if name, _, ok := strings.Cut(strings.TrimLeft(line, "\t"), " ("); ok {
		t := p.test(name)
		t.text.add(p.timeout)
		p.fail(t)
	}
}

func (p *goParser) fail(t *goTest) {
	t.status = "FAIL"

	for i, c := range t.Name[:min(len(t.Name), partSize)] {
		if c == '/' && p.tests[t.Name[:i]] != nil {
			p.tests[t.Name[:i]].subtestFailed = true
		}
	}
}

// failInterrupted fails the test during which the binary has exited, if only one was running. Which subtest was running
// is unknown, because their results follow that of their parent.
func (p *goParser) failInterrupted() {
	var running []*goTest
	for _, t := range p.order {
		if t.status == "FAIL" && p.current == &t.text { // its panic has ended the binary
			return
		}
		if t.status == "" && !t.paused && !strings.Contains(t.Name, "/") {
			running = append(running, t)
		}
	}

	if len(running) == 1 && p.current != nil {
		running[0].text = *p.current
		p.fail(running[0])
	}
}

func (p *goParser) results(pkg string, passed bool) (r Results) {
	if passed || p.summarized {
		r.Finished = []string{pkg}
	} else {
		p.failInterrupted()
	}

	for _, t := range p.order {
		t.Suite = pkg
		t.Text = t.text.String()
		onlySubtestFailed := t.subtestFailed && t.Text == ""

		switch {
		case t.status == "PASS":
			r.Passed = append(r.Passed, t.TestCase)
			r.PassCount++
		case t.status == "SKIP":
			r.SkipCount++
		case t.status == "FAIL" && !passed && !onlySubtestFailed:
			r.Failed = append(r.Failed, t.TestCase)
		}
	}
	return r
}

// goJSONParser reads the output of go test -json, in which packages are interleaved.
type goJSONParser struct {
	packages map[string]*goParser
	builds   map[string]*message // the compiler's output, by import path
}

// addBuildEvent lists a package that does not compile as a failure. In JSON, its errors are not found in the log.
func (p *goJSONParser) addBuildEvent(line string, to *Results) {
	var event struct{ ImportPath, Output, Package, FailedBuild string }
	if json.Unmarshal([]byte(line), &event) != nil {
		return
	}

	if event.FailedBuild != "" {
		failed := fsm.TestCase{Suite: event.Package, Name: wholeSuite, Text: p.builds[event.FailedBuild].String()}
		to.add(Results{Failed: []fsm.TestCase{failed}})
		return
	}

	if p.builds == nil {
		p.builds = make(map[string]*message)
	}
	if p.builds[event.ImportPath] == nil && len(p.builds) < maxTests {
		p.builds[event.ImportPath] = new(message)
	}
	p.builds[event.ImportPath].add(strings.TrimSuffix(event.Output, "\n"))
}

func (p *goJSONParser) add(line string, to *Results) {
	isBuildFailure := strings.HasPrefix(line, `{"Time":`) && strings.Contains(line, `"FailedBuild":`)
	if isBuildFailure || strings.HasPrefix(line, `{"ImportPath":`) {
		p.addBuildEvent(line, to)
		return
	}

	if !strings.HasPrefix(line, `{"Time":`) || !strings.Contains(line, `"Action":"output"`) {
		return
	}

	var event struct{ Package, Test, Output string }
	if json.Unmarshal([]byte(line), &event) != nil || len(p.packages) == maxTests {
		return
	}

	if p.packages == nil {
		p.packages = make(map[string]*goParser)
	}
	if p.packages[event.Package] == nil {
		p.packages[event.Package] = new(goParser)
	}

	pkg := p.packages[event.Package]
	if event.Test != "" {
		pkg.current = &pkg.test(event.Test).text
	}
	pkg.add(strings.TrimSuffix(event.Output, "\n"), to)
}
