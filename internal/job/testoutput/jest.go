package testoutput

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// jestParser reads a run of Jest. A test's suite is its file.
type jestParser struct {
	files      []string
	failedFile string // the current file, if it has failed
	failures   []*failure
	current    *message
}

var (
	jestFile = lazyregexp.New(`^ ?(PASS|FAIL) +(?:\./)?(.+?\.\w+)(?: \(\d.*\))?$`)
	jestEnd  = lazyregexp.New(`^Tests: +(?:\d+ \w+, )*\d+ total$`)
)

func (p *jestParser) add(line string, to *Results) {
	trimmed := strings.TrimPrefix(line, " ")
	title, isTitle := strings.CutPrefix(line, "  ● ")

	switch {
	case strings.HasPrefix(trimmed, "PASS "), strings.HasPrefix(trimmed, "FAIL "):
		p.startFile(line)
	case strings.HasPrefix(line, "Tests: ") && jestEnd.MatchString(line):
		to.add(p.results(line))
		*p = jestParser{}
	case isTitle && p.failedFile != "" && title != "Console" && !strings.HasPrefix(title, " "): // warnings have a space
		f := &failure{suite: p.failedFile, name: title}
		if title == "Test suite failed to run" {
			f.name = wholeSuite
		}
		p.failures = appendLimited(p.failures, f)
		p.current = &f.text
	case line == "" || strings.HasPrefix(line, "    "):
		p.current.add(line)
	default:
		p.current = nil
	}
}

func (p *jestParser) startFile(line string) {
	m := jestFile.FindStringSubmatch(line)
	if m == nil {
		return
	}

	file := strings.Join(strings.Fields(m[2]), " ") // with colors, the name of a project is padded
	p.files = appendLimited(p.files, file)
	p.current = nil

	p.failedFile = ""
	if m[1] == "FAIL" {
		p.failedFile = file
	}
}

func (p *jestParser) results(summary string) (r Results) {
	r.addCounts(summary)

	notRun := make(map[string]bool)
	for _, f := range p.failures {
		r.Failed = append(r.Failed, f.testCase())
		if f.name == wholeSuite {
			notRun[f.suite] = true
		}
	}

	r.Finished = slices.DeleteFunc(p.files, func(file string) bool { return notRun[file] })
	return r
}
