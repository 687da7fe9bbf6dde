package reportformat_test

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/junit"
)

const reportSize = 200e6

// generator yields reportSize bytes by repeating a format with a counter, and records the peak size of the heap.
type generator struct {
	format      string
	distinct    int // values of the counter
	count, size int
	pending     bytes.Buffer
	peak        uint64
}

func (g *generator) Read(p []byte) (int, error) {
	if g.pending.Len() == 0 && g.size < reportSize {
		n, _ := fmt.Fprintf(&g.pending, g.format, g.count%g.distinct)
		g.size += n
		g.count++

		heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(heap)
		g.peak = max(g.peak, heap[0].Value.Uint64())
	}
	return g.pending.Read(p)
}

// sourceLines repeats a text for 400 lines, with the line's number in place of "#".
func sourceLines(text string) (all string) {
	for n := range 400 {
		all += strings.ReplaceAll(text, "#", fmt.Sprint(n+1))
	}
	return all
}

func readTests(in io.Reader) error {
	var r junit.Reports
	r.Add("report", in)
	if sum := r.Report(); len(sum.Broken) > 0 || sum.Passed == 0 {
		return fmt.Errorf("%d tests passed: %q", sum.Passed, sum.Broken)
	}
	return nil
}

func readCoverage(in io.Reader) error { return new(coverage.Reports).Add("report", in) }

// BenchmarkLargeReport reads a report of 200 MB in each format. Those of coverage list 2,000,000 distinct lines.
func BenchmarkLargeReport(b *testing.B) {
	output := strings.Repeat("a line of output\n", 130)
	for _, c := range []struct {
		name               string
		read               func(io.Reader) error
		distinct           int
		start, format, end string
	}{
		{"junit", readTests, junit.MaxTests, "<testsuite>", `<testcase name="%d">` + output + "</testcase>", "</testsuite>"},
		{"junit-text", readTests, 1, "<testsuite><![CDATA[", "%d" + output, "]]><testcase/></testsuite>"},
		{"cobertura-text", readCoverage, 1, "<coverage>", "%d" + output, "</coverage>"},
		{"cobertura", readCoverage, 5000, "<coverage>",
			`<class filename="%d">` + sourceLines(`<line number="#" hits="1"/>`) + "</class>", "</coverage>"},
		{"jacoco", readCoverage, 5000, "<report>",
			`<sourcefile name="%d">` + sourceLines(`<line nr="#" mi="0" ci="1"/>`) + "</sourcefile>", "</report>"},
		{"lcov", readCoverage, 5000, "", "SF:%d\n" + sourceLines("DA:#,1\n") + "end_of_record\n", ""},
		{"go", readCoverage, 5000, "mode: set\n", sourceLines("example.com/%[1]d.go:#.1,#.9 1 1\n"), ""},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.SetBytes(reportSize)
			var peak uint64
			for b.Loop() {
				runtime.GC()
				g := &generator{format: c.format, distinct: c.distinct}
				if err := c.read(io.MultiReader(strings.NewReader(c.start), g, strings.NewReader(c.end))); err != nil {
					b.Fatal(err)
				}
				peak = max(peak, g.peak)
			}
			b.ReportMetric(float64(peak)/1e6, "peak-heap-MB")
		})
	}
}
