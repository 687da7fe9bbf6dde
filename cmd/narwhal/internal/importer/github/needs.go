package github

// This file converts the part of a job's "if" that depends on other jobs.
//
// In GitHub, success() and failure() look at all direct and indirect dependencies, and needs.X.result at one. narwhal
// has required and optional needs, and a "when" for success and for failure. The condition is evaluated for each
// scenario, which is a possible combination of results. It is converted only if narwhal's keys agree in all of them.

import (
	"errors"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// gate describes how a converted job depends on the results of other jobs.
type gate struct {
	needs    []string          // the IDs of the jobs that it needs in narwhal
	optional map[string]bool   // by ID
	results  map[string]string // the results that are the same whenever the job runs, by ID
	lenient  bool              // the job may run although a direct or indirect dependency did not pass
	// tolerated has the jobs after whose failure the job may run, although its "when" requires success.
	tolerated map[string]bool
}

// ancestors returns the IDs of the direct and indirect dependencies, each after its own. It descends only into the jobs
// that follow accepts.
func (w *workflow) ancestors(in *actionlint.Job, follow func(id string) bool) (ids []string) {
	seen := map[string]bool{}
	var visit func(in *actionlint.Job)
	visit = func(in *actionlint.Job) {
		for _, id := range needsOf(in) {
			if seen[id] || w.gates[id] == nil { // dependencies reports an unknown or circular one
				continue
			}
			seen[id] = true
			if follow(id) {
				visit(w.in.Jobs[id])
			}
			ids = append(ids, id)
		}
	}
	visit(in)
	return ids
}

// strictGate returns the gate of a job without a status function. A dependency that may pass after a failure does not
// stand for its own dependencies, so the job needs those too.
func (j *job) strictGate() *gate {
	g := &gate{results: map[string]string{}}
	g.needs = distinct(append(needsOf(j.in), j.flow.ancestors(j.in, func(id string) bool {
		return j.flow.gates[id].lenient
	})...))
	for _, id := range g.needs {
		g.results[id] = resultSuccess
	}
	return g
}

// statusCondition converts the "if" of a job that has a status function, and sets j.gate.
func (j *job) statusCondition(expr segment) (condition, error) {
	all, err := j.scenarios(expr)
	if err != nil {
		return nil, err
	}
	usual := slices.DeleteFunc(slices.Clone(all), (*scenario).hasCancellation)
	onSuccess, onFailure, ever := all[0].builds, afterEveryFailure(usual), condition(nil)
	for _, s := range usual {
		ever = append(ever, s.builds.without(ever)...)
	}
	g := j.gateFor(usual, onFailure)
	for _, s := range all {
		converted := j.flow.convertedBuilds(g, s, onSuccess, onFailure)
		more, fewer := converted.without(s.builds) != nil, s.builds.without(converted) != nil
		switch {
		case s.builds.without(ever) != nil:
			return nil, errors.New("narwhal starts no job because of a cancellation")
		case (more || fewer) && !s.hasCancellation(), more && (readsResults(expr) || j.flow.cancelsByItself(s)):
			return nil, errors.New(`"needs" and "when" would decide differently if ` + s.describe(j))
		case (more || fewer) && len(j.in.Needs) > 0:
			j.note(j.in.If.Pos, "cancellations differ from GitHub: no job starts in a canceled build, and after one "+
				`canceled dependency only a job with "when: always" starts`)
		}
	}
	j.gate = g
	c := slices.Clone(onSuccess)
	for _, t := range onFailure {
		t.statuses = failed
		c = c.or(t)
	}
	return c, nil
}

func readsResults(expr segment) bool { return strings.Contains(strings.ToLower(expr.source), "result") }

// cancelsByItself reports whether a canceled job of a scenario has a concurrency group. On GitHub, a user can only
// cancel the whole run.
func (w *workflow) cancelsByItself(s *scenario) bool {
	for id, result := range s.results {
		if result == resultCanceled && w.in.Jobs[id].Concurrency != nil {
			return true
		}
	}
	return false
}

// afterEveryFailure returns the builds in which the job runs, whichever dependency fails.
func afterEveryFailure(all []*scenario) (builds condition) {
	first := true
	for _, s := range all {
		if !s.has(resultFailure) {
			continue
		}
		if first {
			builds, first = s.builds, false
		}
		builds = builds.without(builds.without(s.builds))
	}
	return builds
}

// gateFor returns the strictest gate that lets the job run in the scenarios in which GitHub runs it.
func (j *job) gateFor(all []*scenario, onFailure condition) *gate {
	g := &gate{optional: map[string]bool{}, results: map[string]string{}, tolerated: map[string]bool{}}
	for _, s := range all {
		if len(s.builds) == 0 {
			continue
		}
		g.lenient = g.lenient || !s.is(succeeded)
		requiresSuccess := s.builds.without(onFailure) != nil
		for id, result := range s.results {
			g.optional[id] = g.optional[id] || requiresSuccess && result == resultSkipped
			g.tolerated[id] = g.tolerated[id] || requiresSuccess && result == resultFailure
			old, seen := g.results[id]
			g.results[id] = choose(!seen || old == result, result, "")
		}
	}
	g.needs = slices.DeleteFunc(j.strictGate().needs, func(id string) bool {
		return g.tolerated[id] && !slices.Contains(needsOf(j.in), id)
	})
	return g
}

// convertedBuilds returns the builds in which narwhal runs a job in a scenario.
func (w *workflow) convertedBuilds(g *gate, s *scenario, onSuccess, onFailure condition) condition {
	if s.canceled {
		return nil
	}
	builds := onSuccess.without(onSuccess.without(onFailure))
	if w.satisfied(g, s, false, map[string]bool{}) {
		builds = onSuccess
	}
	if s.has(resultFailure) {
		builds = slices.Concat(builds, onFailure)
	}
	return builds
}

// satisfied reports whether the needs of a gate allow a job to run on success. The needs of a skipped optional
// dependency are inherited, as optional ones.
func (w *workflow) satisfied(g *gate, s *scenario, inherited bool, seen map[string]bool) bool {
	for _, id := range g.needs {
		switch result := s.results[id]; {
		case result == resultSuccess, result == "":
		case result != resultSkipped, !inherited && !g.optional[id]:
			return false
		case !seen[id]:
			seen[id] = true
			if !w.satisfied(w.gates[id], s, true, seen) {
				return false
			}
		}
	}
	return true
}

// needResult returns needs.X.result, if it is known.
func (e *evaluator) needResult(t term, id string) choices {
	results := e.job.gate.results
	if e.scenario != nil {
		results = e.scenario.results
	}
	if results[id] == "" {
		return e.fail(t, "a step cannot read the result of the job %s", draft.Quote(id))
	}
	return only(t, stringOf(draft.Lit(results[id])))
}

// needResults returns needs.*.result.
func (e *evaluator) needResults(t term) choices {
	all := value{kind: arrayKind, text: "Array"}
	for _, id := range needsOf(e.job.in) {
		for _, c := range e.needResult(t, id) {
			all.items = append(all.items, c.value)
		}
	}
	return only(t, all)
}
