package github

// This file converts "needs", and the references to the jobs in it. One job of the input can become several.

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// result describes the jobs that one job of the input has become.
type result struct {
	jobs []draft.Need // the jobs of a called workflow that it may skip are optional
	// implied has the further jobs that must pass for success(). At GitHub, that function looks at indirect
	// dependencies too, which matters if a direct one can pass without them.
	implied []draft.Need
	callees []*flow // the calls of a reusable workflow that the job makes
	// conditional is true if the job, or one that it needs, has a condition.
	conditional bool
}

// status returns an operand for needs.JOB.result.
func (r *result) status() string {
	var parts []string
	for _, n := range r.jobs {
		parts = append(parts, " ", draft.ResultOf(n.Job))
	}
	if len(r.jobs) == 1 {
		return parts[1]
	}
	all, merged := operand(append(parts, "")), "case("
	for _, status := range []string{"'failure'", "'cancelled'", "'success'"} {
		merged += "contains(" + all + ", " + status + "), " + status + ", "
	}
	return merged + "'skipped')"
}

// output returns an operand for needs.JOB.outputs.NAME.
func (j *job) output(r *result, name string) string {
	var alternatives []string
	for _, callee := range r.callees {
		alternatives = append(alternatives, j.calledOutput(callee, name))
	}
	for i := 0; r.callees == nil && i < len(r.jobs); i++ {
		alternatives = append(alternatives, "needs"+draft.Member(r.jobs[i].Job)+".outputs"+draft.Member(name))
	}
	if slices.Reverse(alternatives); len(alternatives) == 1 {
		return alternatives[0]
	}
	return "(" + strings.Join(alternatives, " || ") + ")" // the last value that is not empty
}

// dependency returns the result of a job in the input's "needs", or nil.
func (j *job) dependency(id string) *result {
	if !slices.ContainsFunc(j.in.Needs, func(need string) bool { return strings.EqualFold(need, id) }) {
		return nil
	}
	return j.flow.converted[strings.ToLower(id)]
}

// needsReference rewrites a reference to the context needs.
func (j *job) needsReference(ref expr.Reference) (string, int) {
	if len(ref) > 1 && ref[1] != "*" {
		return j.jobReference(ref, j.dependency(ref[1]))
	}
	if len(ref) == 3 && is(ref, "needs.*.result") && (!j.hasSameNeeds() || j.flow.values.IsUsed()) {
		parts := []string{"["}
		for _, id := range j.in.Needs {
			parts = append(parts, "toJSON("+j.dependency(id).status()+")", ",")
		}
		parts[len(parts)-1] = strings.TrimSuffix(parts[len(parts)-1], ",") + "]"
		return "fromJSON(" + operand(parts) + ")", 3
	}
	if !j.hasSameNeeds() {
		j.problem(`an expression reads all of "needs", which has other jobs after the conversion`, "name each job")
	}
	return "", 0
}

// jobReference rewrites a reference to one job, whose ID is its second part. r is nil if there is no such job.
func (j *job) jobReference(ref expr.Reference, r *result) (string, int) {
	switch {
	case r == nil:
		return "null", len(ref)
	case len(ref) > 2 && strings.EqualFold(ref[2], "result"):
		return r.status(), 3
	case len(ref) > 3 && strings.EqualFold(ref[2], "outputs") && ref[3] != "*":
		return j.output(r, ref[3]), 4
	case len(r.jobs) > 1 || r.callees != nil:
		j.problem("an expression reads all outputs of "+draft.Quote(ref[1])+", which becomes several jobs", "name each output")
	}
	return "needs" + draft.Member(r.jobs[0].Job), 2
}

// hasSameNeeds reports whether the context needs has the same members as in the input.
func (j *job) hasSameNeeds() bool {
	names := mapTo(j.out.Needs, func(n draft.Need) string { return n.Job })
	return slices.Equal(names, j.in.Needs) &&
		!slices.ContainsFunc(j.in.Needs, func(id string) bool { return j.dependency(id).callees != nil })
}

// readNeeds sets the job's dependencies. It returns the jobs that the job implies; see result.
func (j *job) readNeeds() (implied []draft.Need) {
	condition, _ := expr.ParseCondition(j.in.If, nil)
	checksStatus := condition != nil && condition.CallsStatus()
	var direct []draft.Need
	if j.flow.caller != nil {
		direct = slices.Clone(j.flow.caller.needs)
	}
	for _, id := range j.in.Needs {
		direct, implied = append(direct, j.dependency(id).jobs...), append(implied, j.dependency(id).implied...)
	}
	j.out.Needs = direct
	if !checksStatus || condition.Calls("success") {
		j.out.Needs = slices.Concat(direct, implied)
	}
	j.out.Needs, j.checksStatus = withoutRepeats(j.out.Needs), checksStatus
	if !checksStatus {
		return nil
	}
	return withoutRepeats(slices.Concat(direct, implied))
}

// withoutRepeats returns one need for each job. A required one replaces an optional one.
func withoutRepeats(all []draft.Need) (out []draft.Need) {
	for _, n := range all {
		if i := slices.IndexFunc(out, func(old draft.Need) bool { return old.Job == n.Job }); i < 0 {
			out = append(out, n)
		} else if !n.Optional {
			out[i].Optional = false
		}
	}
	return out
}

// readCondition converts the job's "if".
func (j *job) readCondition() {
	j.at = j.keyPos("if")
	var all []string
	if c := j.flow.caller; c != nil {
		all = append(all, c.condition)
		if j.checksStatus {
			all = append(all, c.passed)
		}
	}
	own := j.condition(j.in.If)
	j.out.If = draft.And(append(all, own)...)
	if j.checksStatus {
		j.checkCancellation(own)
	}
}

// checkCancellation reports a condition whose meaning depends on a cancellation.
func (j *job) checkCancellation(source string) {
	condition, err := expr.ParseCondition(source, nil)
	if err != nil {
		return // UnsupportedIn has reported it
	}
	isPossible := func(status expr.Status) bool {
		truth, _ := expr.Scope{Status: status}.Decide(condition, func(t *expr.Template) bool { return t.References() == nil })
		return truth != expr.False
	}
	switch {
	case !isPossible(expr.Status{Cancelled: true}):
	case !isPossible(expr.Status{Success: true}) && !isPossible(expr.Status{Failure: true}):
		j.problem("narwhal starts no job because of a cancellation", "move the work to a step with this condition")
	case j.in.Needs != nil:
		j.note("no job starts in a canceled build, even with always() or cancelled()")
	}
}

// allJobs returns the jobs of a called workflow. It returns false if the workflow may skip all of them.
func (f *flow) allJobs() (all []draft.Need, ok bool) {
	for _, id := range slices.Sorted(maps.Keys(f.converted)) {
		for _, n := range f.converted[id].jobs {
			n.Optional = n.Optional || f.converted[id].conditional
			all, ok = append(all, n), ok || !n.Optional
		}
	}
	return all, ok
}
