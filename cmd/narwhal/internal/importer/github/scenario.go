package github

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// The values of needs.X.result. A job that fails with continue-on-error has the result "success".
const (
	resultSuccess  = "success"
	resultFailure  = "failure"
	resultSkipped  = "skipped"
	resultCanceled = "cancelled"
)

// Limits on the number of scenarios, for one job and for an import.
const (
	maxScenarios    = 20_000
	maxAllScenarios = 200_000
)

// scenario is a combination of results of a job's direct and indirect dependencies.
type scenario struct {
	results  map[string]string // by ID
	canceled bool              // the whole run is canceled
	builds   condition         // in which GitHub runs the job
}

func (s *scenario) has(result string) bool {
	for _, r := range s.results {
		if r == result {
			return true
		}
	}
	return false
}

func (s *scenario) hasCancellation() bool { return s.canceled || s.has(resultCanceled) }

// is returns the value of a status function.
func (s *scenario) is(wanted statuses) bool {
	switch wanted {
	case succeeded:
		return !s.canceled && !s.has(resultFailure) && !s.has(resultSkipped) && !s.has(resultCanceled)
	case failed:
		return s.has(resultFailure)
	case canceled:
		return s.canceled
	}
	return true
}

// describe lists the results, without those of indirect dependencies that passed.
func (s *scenario) describe(j *job) string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(s.results)) {
		if s.results[id] != resultSuccess || slices.Contains(needsOf(j.in), id) {
			parts = append(parts, draft.Quote(id)+" has the result "+s.results[id])
		}
	}
	return strings.Join(parts, " and ")
}

// scenarios evaluates a condition for the possible results of the dependencies. All of them pass in the first scenario.
func (j *job) scenarios(expr segment) ([]*scenario, error) {
	w, source := j.flow, strings.ToLower(expr.source)
	ids := w.ancestors(j.in, func(string) bool { return true })
	changes := 1 // the status functions do not distinguish which dependencies have a result, or how many
	if readsResults(expr) {
		changes = len(ids)
	}
	var all []*scenario
	w.combine(ids, map[string]string{}, changes, &all)
	whole := &scenario{results: map[string]string{}, canceled: true}
	for _, id := range ids {
		whole.results[id] = resultCanceled
	}
	rows := choose(strings.Contains(source, "matrix"), len(j.rows), 1)
	w.scenarioCount += len(all) * rows
	if len(all) > maxScenarios || w.scenarioCount > maxAllScenarios {
		return nil, errors.New("the results of the dependencies have too many combinations")
	}
	all = append(all, whole)
	for _, s := range all {
		evaluate := func(e *evaluator) choices {
			e.scenario = s
			return e.matching(j.scope.after(succeeded), expr.expr)
		}
		e := evaluator{job: j, matrix: j.rows[0]}
		r := result{evaluate(&e), e.err}
		if rows > 1 {
			r = j.uniform(j.perRow(evaluate))
		}
		if r.err != nil {
			return nil, r.err
		}
		s.builds = r.condition()
	}
	return all, nil
}

// combine adds each scenario that extends results with the jobs in ids. At most changes of these jobs fail, are
// canceled, or are skipped by their own condition.
func (w *workflow) combine(ids []string, results map[string]string, changes int, all *[]*scenario) {
	if len(ids) == 0 {
		*all = append(*all, &scenario{results: maps.Clone(results)})
		return
	}
	id, in := ids[0], w.in.Jobs[ids[0]]
	possible := []string{resultSuccess, resultFailure, resultCanceled}
	if in.If != nil {
		possible = append(possible, resultSkipped)
	}
	if g := w.gates[id]; !g.lenient && slices.ContainsFunc(g.needs, func(need string) bool {
		return results[need] != resultSuccess
	}) {
		possible = []string{resultSkipped}
	}
	for i, result := range possible {
		if left := changes - min(i, 1); left >= 0 && len(*all) <= maxScenarios {
			results[id] = result
			w.combine(ids[1:], results, left, all)
		}
	}
}
