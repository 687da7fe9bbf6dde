package testoutput

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// cargoParser reads the output of one test binary of Rust at a time. A test's suite is the binary's target, which
// cargo test --quiet does not print.
type cargoParser struct {
	suite   string
	running bool
	passed  []fsm.TestCase

	outputs map[string]*message // of the failed tests
	current *message
	failed  []string // the lines after the last "failures:"
	listing bool
}

var (
	cargoTarget = lazyregexp.New(`^ +(?:Running (?:unittests )?(\S+) \(.*/(\w+)-[0-9a-f]+\S*\)|(Doc-tests) (\S+))$`)
	// cargoBinary matches the command that cargo test --verbose prints instead of the target.
	cargoBinary = lazyregexp.New("^ +Running `.*/deps/(\\w+)-[0-9a-f]{16}[ `]")
	cargoStart  = lazyregexp.New(`^running \d+ tests?$`)
	// cargoSuffix matches what is not part of a test's identity. The line of a doc test changes with unrelated edits.
	cargoSuffix = lazyregexp.New(`(?: -)? \(line \d+\).*$| - should panic$`)
)

func (p *cargoParser) add(line string, to *Results) {
	switch {
	case strings.HasPrefix(line, "     Running "), strings.HasPrefix(line, "   Doc-tests "):
		if m := cargoTarget.FindStringSubmatch(line); m != nil {
			*p = cargoParser{suite: m[2] + m[4] + " " + m[1] + m[3]}
		} else if m := cargoBinary.FindStringSubmatch(line); m != nil {
			*p = cargoParser{suite: m[1]}
		}
	case !p.running:
		p.running = strings.HasPrefix(line, "running ") && cargoStart.MatchString(line)
	case strings.HasPrefix(line, "test result: "):
		to.add(p.results(line))
		*p = cargoParser{}
	case line == "failures:":
		p.failed = nil
		p.current = nil
		p.listing = true
	default:
		p.addToRun(line)
	}
}

func (p *cargoParser) addToRun(line string) {
	if name, ok := between(line, "---- ", " stdout ----"); ok && len(p.outputs) < maxTests {
		if p.outputs == nil {
			p.outputs = make(map[string]*message)
		}
		p.current = new(message)
		p.outputs[name] = p.current
		p.listing = false
		return
	}

	switch name, passed := between(line, "test ", " ... ok"); {
	case strings.HasPrefix(line, "note: run with `RUST_BACKTRACE"):
	case p.current != nil:
		p.current.add(line)
	case passed:
		p.passed = appendLimited(p.passed, p.testCase(name))
	case p.listing && strings.HasPrefix(line, "    "):
		p.failed = appendLimited(p.failed, strings.TrimSpace(line))
	}
}

func between(line, prefix, suffix string) (text string, ok bool) {
	if text, ok = strings.CutPrefix(line, prefix); !ok {
		return "", false
	}
	return strings.CutSuffix(text, suffix)
}

func (p *cargoParser) testCase(name string) fsm.TestCase {
	return fsm.TestCase{Suite: p.suite, Name: cargoSuffix.ReplaceAllString(name, ""), Text: p.outputs[name].String()}
}

func (p *cargoParser) results(summary string) Results {
	r := Results{Passed: p.passed}
	r.addCounts(summary)

	if p.suite != "" {
		r.Finished = []string{p.suite}
	}
	for _, name := range p.failed {
		r.Failed = append(r.Failed, p.testCase(name))
	}
	return r
}
