package errorline

import (
	"os"
	"slices"
	"strings"
	"testing"
)

type sample struct {
	name  string
	lines []string
	want  int
	test  bool
}

func readSamples(t testing.TB) (samples []sample) {
	data, err := os.ReadFile("testdata/samples.txt")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer(`\e`, "\x1b", `\t`, "\t").Replace(string(data))
	for _, section := range strings.Split(text, "\n#### ")[1:] {
		lines := strings.Split(section, "\n")
		s := sample{name: lines[0], lines: lines[1:]}
		for i, line := range s.lines {
			if strings.HasPrefix(line, ">>") {
				s.lines[i], s.want, s.test = line[3:], i+1, line[2] == 'T'
			}
		}
		samples = append(samples, s)
	}
	return samples
}

func find(lines []string) (Result, *Finder) {
	var f Finder
	for i, line := range lines {
		if !f.Add(i+1, line) {
			break
		}
	}
	return f.Result(), &f
}

func TestSamples(t *testing.T) {
	for _, s := range readSamples(t) {
		for _, lineEnd := range []string{"", "\r"} {
			lines := slices.Clone(s.lines)
			for i := range lines {
				lines[i] += lineEnd
			}
			if got, _ := find(lines); got.Line != s.want || got.Test != s.test {
				t.Errorf("%s, line end %q: got %+v, want line %d, test %t", s.name, lineEnd, got, s.want, s.test)
			}
		}
	}
}

func TestDistanceFromTheEnd(t *testing.T) {
	rest := slices.Repeat([]string{"copying a file"}, fatalReach)
	for line, want := range map[string]int{"sh: 1: ccache: not found": 0, "a.c:1:1: error: no type": 1} {
		if got, _ := find(append([]string{line}, rest...)); got.Line != want {
			t.Errorf("%q, followed by much output: line %d, want %d", line, got.Line, want)
		}
	}
}

// hostileLine contains every hint, and matches no rule.
var hostileLine = "\x1b[Kx" + strings.Join(hints, "") + strings.Repeat("x", maxLineBytes)

func TestWorkIsLimited(t *testing.T) {
	lines := slices.Repeat([]string{hostileLine}, 100_000)
	if got, f := find(lines); got.Line != 0 || f.at > 1000 {
		t.Errorf("got %+v after %d lines", got, f.at)
	}
}

func passingGoTests(lines int) []string {
	return slices.Repeat([]string{
		"=== RUN   TestError", "    a_test.go:12: error: connection refused, as expected",
		"2026/01/02 10:00:00 ERROR request failed: not found", "--- PASS: TestError (0.00s)",
	}, lines/4)
}

func TestLongOutputIsSearchedToTheEnd(t *testing.T) {
	lines := append(passingGoTests(100_000), "--- FAIL: TestLast (0.00s)")
	if got, _ := find(lines); got.Line != len(lines) {
		t.Errorf("got %+v, want the last line", got)
	}
}

func FuzzFinder(f *testing.F) {
	for _, s := range readSamples(f) {
		f.Add(strings.Join(s.lines, "\n"))
	}
	f.Fuzz(func(t *testing.T, output string) {
		lines := strings.Split(output, "\n")
		if got, _ := find(lines); got.Line < 0 || got.Line > len(lines) || min(got.Before, got.After) < 0 ||
			max(got.Before, got.After) > detailLines {
			t.Errorf("got %+v for %d lines", got, len(lines))
		}
	})
}

// BenchmarkFinder searches 100,000 lines without an error.
func BenchmarkFinder(b *testing.B) {
	for name, lines := range map[string][]string{
		"plain":   slices.Repeat([]string{"\x1b[32mCompiling\x1b[0m src/components/cart/line_item.tsx (412 modules)"}, 100_000),
		"go_test": passingGoTests(100_000),
		"hostile": slices.Repeat([]string{hostileLine}, 100_000),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				find(lines)
			}
		})
	}
}
