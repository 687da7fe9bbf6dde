package expr

// This file tells the conditions that depend on a push from those that keep a job from running for any push.

import (
	"maps"
	"slices"
	"strings"
)

// Job describes the job of a condition for Disables.
type Job struct {
	// Needs reports for each dependency whether it is disabled.
	Needs map[string]bool
	// FollowsDisabled is true if success() is false, because a direct or indirect dependency is disabled.
	FollowsDisabled bool
	// IsFixed reports whether a reference to another context than needs is the same for all pushes to the ref.
	IsFixed func(Reference) bool
}

// Disables reports whether a job's condition is false for every push to this ref, unless a dependency fails or is canceled.
func (s Scope) Disables(condition string, job Job) bool {
	t, err := ParseCondition(condition, nil)
	switch {
	case err != nil:
		return false
	case job.FollowsDisabled && !t.CallsStatus():
		return true
	}

	if !s.isFalseAfter(t, job, "success", Status{Success: !job.FollowsDisabled}) {
		return false
	}

	// Another push can skip a dependency. A condition that also holds after a failure only reports that something is wrong.
	onlyFollowsSkip := t.hasLiteral("skipped") && s.isFalseAfter(t, job, "failure", Status{Failure: true})
	return !onlyFollowsSkip || s.rulesOutAnyResult(t, job)
}

// rulesOutAnyResult reports whether a condition is false without regard to the job's dependencies.
func (s Scope) rulesOutAnyResult(t *Template, job Job) bool {
	return s.RulesOut(t, func(r Reference) bool { return r[0] != "needs" && job.IsFixed(r) })
}

// isFalseAfter reports whether a condition is false for all pushes in which the dependencies that can run have a result.
func (s Scope) isFalseAfter(t *Template, job Job, result string, status Status) bool {
	var needs []Field
	for _, name := range slices.Sorted(maps.Keys(job.Needs)) {
		own := result
		if job.Needs[name] {
			own = "skipped"
		}
		needs = append(needs, Field{name, Map(Field{"result", Str(own)})})
	}

	s.Contexts = s.Contexts.With("needs", Map(needs...))
	s.Status = status
	truth, _ := s.Decide(t, func(operand *Template) bool { // an error gives Unknown
		return !slices.ContainsFunc(operand.References(), func(r Reference) bool { return !job.knows(r, operand) })
	})
	return truth == False
}

// knows reports whether isFalseAfter has the value of a reference in an operand.
func (job Job) knows(r Reference, operand *Template) bool {
	switch {
	case r[0] != "needs":
		return job.IsFixed(r)
	case len(r) == 1: // as in needs.*.result
		return operand.hasLiteral("result") && !operand.hasLiteral("outputs")
	}

	isDisabled, isNeed := job.Needs[r[1]]
	return isDisabled || isNeed && len(r) == 3 && strings.EqualFold(r[2], "result")
}

// hasLiteral reports whether the template has a string or a key, in any letter case.
func (t *Template) hasLiteral(text string) bool {
	var has func(e *Expr) bool
	has = func(e *Expr) bool {
		return e.op == opLiteral && strings.EqualFold(e.value.String(), text) || slices.ContainsFunc(e.args, has)
	}
	return slices.ContainsFunc(t.parts, has)
}

// The members of github and github.event that are the same for all pushes to a ref, besides those of isOfEventAndRef. Some
// exist only for other events.
var (
	fixedMembers      = strings.Fields("base_ref head_ref ref_protected repository_id server_url workflow workflow_ref")
	fixedEventMembers = strings.Fields(`action client_payload comment inputs issue label merge_group number pull_request ref
		release repository review schedule workflow_run`)
)

// IsFixed reports whether r reads a setting, or a part of the github context that is the same for all pushes to a ref.
func (r Reference) IsFixed() bool {
	switch {
	case r[0] == "vars", r[0] == "secrets", isOfEventAndRef(r):
		return true
	case r[0] != "github" || len(r) < 2:
		return false
	case r[1] == "event":
		return len(r) > 2 && slices.Contains(fixedEventMembers, r[2])
	}
	return slices.Contains(fixedMembers, r[1])
}
