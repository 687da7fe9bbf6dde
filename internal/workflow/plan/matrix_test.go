package plan

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestMatrixTitles(t *testing.T) {
	for keys, want := range map[string]string{
		`strategy: {matrix: {os: [a, b], go: [1.20, "1.20"]}}`:                         "t (a, 1.2); t (a, 1.20); t (b, 1.2); t (b, 1.20)",
		`strategy: {matrix: {n: [1, 2], m: [x, y], exclude: [{n: "1", m: X}]}}`:        "t (1, y); t (2, x); t (2, y)",
		`strategy: {matrix: {n: [1], include: [{n: 1, extra: e}, {extra: f, n: 2}]}}`:  "t (1); t (2, f)",
		`strategy: {matrix: {n: [1, 2], exclude: [{n: 2}], include: [{n: 2, m: 3}]}}`:  "t (1); t (2, 3)",
		`strategy: {matrix: {include: [{a: 1}, {a: 2, b: ""}]}}`:                       "t (1); t (2)",
		`strategy: {matrix: {o: [{a: 1, b: [x, y]}, {a: 2}], exclude: [{o: {a: 2}}]}}`: "t (1, x, y)",
		`strategy: {matrix: {n: "${{ fromJSON('[true, null]') }}"}}`:                   "t (true); t",
		`name: Test, strategy: {matrix: {n: [1]}}`:                                     "Test (1)",
		`name: "Go ${{ matrix.n }}", strategy: {matrix: {n: [1], m: [2]}}`:             "Go 1",
		`name: "${{ matrix.m }}", strategy: {matrix: {n: [1]}}`:                        "t (1)",
		`strategy: {matrix: {n: [` + strings.Repeat("é", 100) + `]}}`:                  "t (" + strings.Repeat("é", 94) + "...",
	} {
		if got := each(runnable(t, ci("t: {"+keys+", RUNS}")), title); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", keys, got, want)
		}
	}
}

func TestMatrixJobs(t *testing.T) {
	jobs := runnable(t, ci(
		`t: {strategy: {max-parallel: 2, matrix: {n: [1, 1, 2], include: [{x: a}, {n: 2, x: b}]}}, RUNS}`,
		`u: {needs: t, strategy: {fail-fast: false, matrix: {n: [1]}}, RUNS}`,
	))
	equal(t, each(jobs, edges), "ci/t (1)[]; ci/t (1 #2)[]; ci/t (2)[]; ci/u (1)[ci/t (1) ci/t (1 #2) ci/t (2)]")
	equal(t, each(jobs, func(j pipeline.Job) string { return j.Of + j.Matrix["x"] }), "ci/ta; ci/ta; ci/tb; ci/u")
	equal(t, []bool{jobs[0].FailFast, jobs[3].FailFast}, []bool{true, false})
	equal(t, jobs[2].Workflow.MaxParallel, 2)
	equal(t, jobs[2].Workflow.Contexts,
		`{"matrix":{"n":2,"x":"b"},"strategy":{"fail-fast":true,"job-index":2,"job-total":3,"max-parallel":2},"inputs":{}}`)
}

func TestMatrixLimit(t *testing.T) {
	const lists = "a: [1, 2, 3, 4], b: [1, 2, 3, 4], c: [1, 2, 3, 4], d: [1, 2, 3, 4]"
	equal(t, len(runnable(t, ci("t: {strategy: {matrix: {"+lists+"}}, RUNS}"))), 256)
	jobs := mustPlan(t, ci("t: {strategy: {matrix: {"+lists+", include: [{a: 5}]}}, RUNS}")).Jobs
	if len(jobs) != 1 || !strings.Contains(jobs[0].Workflow.Failure, "256") {
		t.Errorf("%d jobs, failure %q", len(jobs), jobs[0].Workflow.Failure)
	}
}
