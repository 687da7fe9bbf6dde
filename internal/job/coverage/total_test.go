package coverage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func jobWith(t *testing.T, name, report string) *fsm.Coverage {
	t.Helper()
	var r Reports
	if err := r.Add(name, strings.NewReader(report)); err != nil {
		t.Fatal(err)
	}
	return new(r.Sum())
}

func wantTotal(t *testing.T, name string, covered, total int, jobs ...*fsm.Coverage) {
	t.Helper()
	if gotCovered, gotTotal, err := Total(jobs); err != nil || gotCovered != covered || gotTotal != total {
		t.Errorf("%s: got %d of %d, %v; want %d of %d", name, gotCovered, gotTotal, err, covered, total)
	}
}

func TestTotalOfJobs(t *testing.T) {
	for name, report := range samples(t) {
		wantTotal(t, name, 3, 5, jobWith(t, name, report), jobWith(t, name, report))
	}

	first := jobWith(t, "a/lcov", lcov("x.js", 1, 0))
	wantTotal(t, "shards", 2, 2, first, jobWith(t, "b/lcov", lcov("x.js", 0, 1)))
	wantTotal(t, "two compilers", 2, 3, first, jobWith(t, "a/lcov", lcov("x.js", 0, 1, 0)))
	wantTotal(t, "two packages", 2, 5, first, jobWith(t, "b/lcov", lcov("x.js", 0, 1, 0)))

	joined := jobWith(t, "lcov", lcov("x.js", 1, 0)+lcov("x.js", 0, 1, 0))
	wantTotal(t, "two packages in one report", 2, 5, joined, joined)

	const blocks = "mode: set\na.go:1.1,1.9 4 %d\na.go:1.9,1.20 2 %d\na.go:1.20,3.1 1 0\n"
	wantTotal(t, "blocks in one line", 6, 7,
		jobWith(t, "a", fmt.Sprintf(blocks, 1, 0)), jobWith(t, "a", fmt.Sprintf(blocks, 0, 1)))

	for _, lines := range []*[]byte{nil, new((*first.Lines)[:8])} {
		if _, _, err := Total([]*fsm.Coverage{first, {Total: 1, Lines: lines}}); err == nil {
			t.Errorf("the lines %v have a total", lines)
		}
	}
}

func TestTotalIsTheUnionOfLines(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	listed, covered := make(map[[2]int]bool), make(map[[2]int]bool)
	var jobs []*fsm.Coverage
	for range 5 {
		var report strings.Builder
		for range 2000 {
			file, line, hits := random.IntN(10), random.IntN(1000), random.IntN(2)
			fmt.Fprintf(&report, "SF:/%d.c\nDA:%d,%d\nend_of_record\n", file, line, hits)
			listed[[2]int{file, line}] = true
			if hits > 0 {
				covered[[2]int{file, line}] = true
			}
		}

		jobs = append(jobs, jobWith(t, "lcov", report.String()))
		wantTotal(t, fmt.Sprint(len(jobs), " jobs"), len(covered), len(listed), jobs...)
	}
}
