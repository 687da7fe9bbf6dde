package commands

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/ansi"
)

// anyPattern generates patterns with each kind of instruction. Some are invalid.
func anyPattern(depth int) *rapid.Generator[string] {
	atom := rapid.SampledFrom([]string{
		"a", "b", "ab", "A", "k", " ", ":", "1", "é", ".", `\s`, `\S`, `\d`, `\w`, `\W`, "[ab]", "[^a]", "[^a-b:]", "[A-Z]", `\ufffd`,
		`\t`, "[]", "[^]", "^", "$", `\b`, `\B`, `\A`, `\z`, `\G`, `\1`, "(?i)", "(?m)", "(?s)",
	})
	if depth > 0 {
		inner := anyPattern(depth - 1)
		opening := rapid.SampledFrom([]string{"(", "(", "(?:", "(?i:", "(?=", "(?!", "(?<=", "(?<!", "(?>", "(?(1)", "(?(a)"})
		group := rapid.Custom(func(t *rapid.T) string {
			return opening.Draw(t, "group") + strings.Join(rapid.SliceOfN(inner, 1, 2).Draw(t, "branches"), "|") + ")"
		})
		atom = rapid.OneOf(atom, atom, group)
	}

	quantifier := rapid.SampledFrom([]string{"", "", "", "", "", "*", "+", "?", "*?", "+?", "{2}", "{0,2}", "{2,}?", "{9}"})
	piece := rapid.Custom(func(t *rapid.T) string { return atom.Draw(t, "atom") + quantifier.Draw(t, "quantifier") })
	return rapid.Map(rapid.SliceOfN(piece, 1, 4), join)
}

func join(parts []string) string { return strings.Join(parts, "") }

var anyLine = rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{
	"a", "b", "ab", " ", ":", "1", "A", "B", "aaaaaaaaaa", "é", "É", "\u212a", "\u00a0", "\t", "\xff", "\u200e", "\u0085",
	"\x1b[31m", "\x1b[38;5;9m", "\x1b[m", "\x1b[K", "\x1b[", "\r", "\b", "\x00", "\x7f",
}), 0, 6), join)

// checkPrefilter compares the prefilter of a pattern with the pattern itself.
func checkPrefilter(t rapid.TB, expr string, lines ...string) {
	m := &matcher{Owner: "test", Patterns: []*pattern{{Regexp: expr, Message: new(0)}}}
	if m.compile() != nil {
		return
	}

	f := newPrefilter([]*nfaNode{m.ending})
	for _, line := range lines {
		if !f.mayMatch([]byte(line)) && m.match(m.Patterns[0], ansi.Text(line), problem{}) != nil {
			t.Fatalf("%q matches %q, but the prefilter rejects it", expr, line)
		}
	}
}

func TestPrefilterRejectsNoMatch(t *testing.T) {
	patterns := rapid.SliceOfN(anyPattern(2), 20, 20)
	rapid.Check(t, func(t *rapid.T) {
		lines := rapid.SliceOfN(anyLine, 50, 50).Draw(t, "lines")
		for _, expr := range patterns.Draw(t, "patterns") {
			checkPrefilter(t, expr, lines...)
			checkPrefilter(t, "^(?:"+expr+")1", lines...)
		}
	})
}

func FuzzPrefilter(f *testing.F) {
	f.Add(`^(\S+\.c):(\d+): (?i:error) (?!x)(.*)\1$`, "\x1b[1mé.c:1: ERROR\x1b[0m é.c")
	f.Add(`(?<=a)b{9,}(?=c)|(x|y)+?z`, "abbbbbbbbbc")
	f.Add("a.{8}.{8}b", strings.Repeat("abbaaabaabbbbabaaaab", 3))
	f.Add(strings.Repeat("a", maxNodes+1), strings.Repeat("a", maxNodes+1))
	f.Fuzz(func(t *testing.T, expr, line string) { checkPrefilter(t, expr, line) })
}

func TestFullPrefilterRejectsNoMatch(t *testing.T) {
	var lines []string
	for n := range 8 * maxStates {
		lines = append(lines, fmt.Sprintf("%016b:", n*17))
	}
	checkPrefilter(t, "1.{8}.{4}:", lines...)
}

// plainLog returns the log that results if the patterns run on every line. Each element of lines is output, or else adds
// the matchers of a file.
func plainLog(j *Job, lines []string) string {
	var log strings.Builder
	var s matchState
	for _, line := range lines {
		if file, ok := strings.CutPrefix(line, "::add-matcher::"); ok {
			_ = j.addMatchers(file) // the caller has checked the file
			s.setMatchers(j.currentMatchers())
			continue
		}

		log.WriteString(line + "\n")
		if len(line) > maxMatchedLine {
			clear(s.started)
			continue
		}
		for _, annotation := range s.apply(j, ansi.Text(strings.TrimSuffix(line, "\r"))) {
			log.WriteString(annotation.String() + "\n")
		}
	}
	return log.String()
}

func TestMatchersReportWhatThePlainPatternsFind(t *testing.T) {
	anyMatcher := rapid.Custom(func(t *rapid.T) *matcher {
		m := &matcher{Owner: rapid.StringMatching("[a-d]").Draw(t, "owner")}
		expr := rapid.OneOf(rapid.SampledFrom([]string{".*", "a.*", ".*b", "^ .*"}), anyPattern(1))
		for _, text := range rapid.SliceOfN(expr, 1, 4).Draw(t, "patterns") {
			m.Patterns = append(m.Patterns, &pattern{Regexp: text})
		}

		m.Severity = rapid.SampledFrom([]string{"error", "warning", "notice"}).Draw(t, "severity")
		m.Patterns[0].Code = new(0)
		m.Patterns[len(m.Patterns)/2].Message = new(0)
		m.Patterns[len(m.Patterns)-1].Loop = rapid.Bool().Draw(t, "loop")
		return m
	}).Filter(func(m *matcher) bool { return m.compile() == nil })

	output := rapid.Map(anyLine, func(line string) string { return strings.ReplaceAll(line, "::", ":;") + "." })
	special := rapid.SampledFrom([]string{"::add-matcher::1", "", "a\r", "+ a", "a::b", strings.Repeat("a", maxMatchedLine+1)})

	rapid.Check(t, func(rt *rapid.T) {
		files := make(map[string]string)
		for _, name := range []string{"0", "1"} {
			data, _ := json.Marshal(map[string][]*matcher{"problemMatcher": rapid.SliceOfN(anyMatcher, 1, 2).Draw(rt, "file")})
			files[name] = string(data)
		}
		j := newJob(t, files)

		for range 10 {
			lines := rapid.SliceOfN(rapid.OneOf(output, output, special), 10, 40).Draw(rt, "lines")
			lines = append([]string{"::add-matcher::0"}, lines...)
			want := plainLog(&Job{Workspace: j.Workspace}, lines)

			j.matchers.Store(nil)
			size := rapid.SampledFrom([]int{1 << 20, 50, 7, 1}).Draw(rt, "chunk")
			if got, _ := feed(j, strings.Join(lines, "\n")+"\n", size); got != want {
				rt.Fatalf("with %s:\ngot  %q\nwant %q", files, got, want)
			}
		}
	})
}

func TestLoopHidesLinesFromLaterMatchersAfterItsLimit(t *testing.T) {
	j := newJob(t, map[string]string{"m.json": `{"problemMatcher": [
		{"owner": "list", "pattern": [{"regexp": "^in"}, {"regexp": "^ .*", "message": 0, "loop": true}]},
		{"owner": "other", "severity": "warning", "pattern": [{"regexp": "last", "message": 0}]}]}`})

	list := "in\n" + strings.Repeat(" x\n", maxProblems) + " last\n"
	log, _ := feed(j, "::add-matcher::m.json\n"+list+"last\n"+list, 4096)
	if n := strings.Count(log, "::warning::"); n != 1 {
		t.Errorf("got %d warnings in %q", n, log)
	}
}

// typicalMatchers has the shapes of the setup actions' matchers: one line, a trace, and a list after any heading.
const typicalMatchers = `{"problemMatcher": [
	{"owner": "compiler", "pattern": [{"regexp": "^ *(.+[.]go):(\\d+):(\\d+): (.*)", "file": 1, "message": 4}]},
	{"owner": "types", "pattern": [{"regexp": "^(\\S.*)[(:]\\d+[,:]\\d+\\)?:? +(error|warning) (.*)$", "message": 3}]},
	{"owner": "trace", "pattern": [{"regexp": "^\\s*in (.*), row \\d+$", "file": 1}, {"regexp": "^\\s*throw (.*)", "message": 1}]},
	{"owner": "list", "pattern": [{"regexp": "^(\\S.*)$", "file": 1}, {"regexp": "^\\s+\\d+:\\d+\\s+(.*)$", "message": 1, "loop": true}]}]}`

// typicalOutput has lines without problems, and one whose problems soon exceed the limit.
var typicalOutput = []struct{ name, line string }{
	{"plain", "INFO the request has finished, and nothing in this line of one hundred bytes looks like any problem\n"},
	{"tests", "    server_test.go:127: 2026-03-01T10:15:42.318Z GET http://127.0.0.1:8080/v1/builds (200) in 1.2 ms\n"},
	{"colours", "  \x1b[32m✓\x1b[39m \x1b[2mrenders the list of builds when the server responds with one page (12 ms)\x1b[22m\n"},
	{"problems", "server/handler.go:127:14: the result of this call is not used, and the linter reports each such line\n"},
}

// countingLog counts the writes.
type countingLog struct {
	Log
	writes int
}

func (l *countingLog) Write([]byte) { l.writes++ }

func TestOrdinaryOutputRunsNoPattern(t *testing.T) {
	for _, output := range typicalOutput {
		j := newJob(t, map[string]string{"m.json": typicalMatchers})
		if err := j.addMatchers("m.json"); err != nil {
			t.Fatal(err)
		}

		log := new(countingLog)
		s, chunk := j.Stream(log, false), []byte(strings.Repeat(output.line, 100))
		s.Write(chunk) // this reports the problems

		log.writes = 0
		s.Write(chunk)
		if log.writes != 1 {
			t.Errorf("%s: the log got %d writes", output.name, log.writes)
		}
		if n := testing.AllocsPerRun(5, func() { s.Write(chunk) }); n > 0 { // a pattern allocates
			t.Errorf("%s: %v allocations", output.name, n)
		}
	}
}

// BenchmarkMatchers writes output to a job's log. MATCHERS can list other files of matchers, separated by colons.
func BenchmarkMatchers(b *testing.B) {
	files := filepath.SplitList(os.Getenv("MATCHERS"))
	if len(files) == 0 {
		files = []string{filepath.Join(b.TempDir(), "m.json")}
		if err := os.WriteFile(files[0], []byte(typicalMatchers), 0o644); err != nil {
			b.Fatal(err)
		}
	}

	for _, output := range typicalOutput {
		b.Run(output.name+"/without", func(b *testing.B) { benchmarkOutput(b, output.line, nil) })
		b.Run(output.name+"/with", func(b *testing.B) { benchmarkOutput(b, output.line, files) })
	}
}

func benchmarkOutput(b *testing.B, line string, matcherFiles []string) {
	j := new(Job)
	for _, file := range matcherFiles {
		if err := j.addMatchers(file); err != nil {
			b.Fatal(err)
		}
	}

	const size, chunk = 20 << 20, 32 << 10
	output := []byte(strings.Repeat(line, size/len(line)+1))[:size]
	path := filepath.Join(b.TempDir(), "log")
	b.SetBytes(size)
	for b.Loop() {
		w, err := joblog.Create(path, 0)
		if err != nil {
			b.Fatal(err)
		}

		s := j.Stream(w.Stream(0), false)
		for part := range slices.Chunk(output, chunk) {
			s.Write(part)
		}
		s.Close()

		if err := errors.Join(w.Close(), os.Remove(path)); err != nil {
			b.Fatal(err)
		}
	}
}
