package outcomes

// This file has the "if" of jobs: its text, its generator and its rules.

import (
	"maps"
	"slices"
	"strings"
)

// ifDef is an "if". All its parts must hold.
type ifDef struct {
	Status   string `yaml:"status,omitempty"`   // a key of statusExpressions
	Input    bool   `yaml:"input,omitempty"`    // the build's input is set
	Schedule bool   `yaml:"schedule,omitempty"` // the build is not a scheduled one
	Flag     bool   `yaml:"flag,omitempty"`     // as in condition
	Result   bool   `yaml:"result,omitempty"`   // a job in "needs" has failed, or one that it inherits
	Second   bool   `yaml:"second,omitempty"`   // the job is not the first combination of a matrix
}

// The states of dependencies, besides "" and onFailure.
const (
	neither  = "neither" // none has failed, but one is skipped
	onCancel = "cancel"  // none has failed, but one was canceled, rejected or replaced
	onBoth   = "both"    // one was, and another has failed
)

// statusExpressions has the states in which a job with each expression runs.
var statusExpressions = map[string][]string{
	"success()":                  {""},
	"failure()":                  {onFailure, onBoth},
	"always()":                   {"", onFailure, neither, onCancel, onBoth},
	"cancelled()":                {onCancel, onBoth},
	"!cancelled()":               {"", onFailure, neither},
	"!failure()":                 {"", neither},
	"!success()":                 {onFailure, neither, onCancel, onBoth},
	"success() || failure()":     {"", onFailure, onBoth},
	"!failure() && !cancelled()": {"", neither},
}

// text returns the value of "if". c may be nil.
func (c *ifDef) text(reads string) string {
	if c == nil {
		return ""
	}
	parts := []string{"true"}
	add := func(present bool, part string) {
		if present {
			parts = append(parts, "("+part+")")
		}
	}
	add(c.Status != "", c.Status)
	add(c.Input, "inputs.go == 'yes'")
	add(c.Schedule, "github.event_name != 'schedule'")
	add(c.Flag, "needs."+reads+".outputs.flag == 'true'")
	add(c.Second, "matrix.n != 1")
	add(c.Result, "contains(needs.*.result, 'failure')")
	return `"` + strings.Join(parts, " && ") + `"`
}

func (g *generator) jobIf(j *jobDef, o jobOptions) *ifDef {
	c := &ifDef{Input: o.inputs && g.chance(0.2), Schedule: g.chance(0.2), Flag: j.Reads != "" && g.chance(0.4)}
	c.Second = g.chance(0.4)
	if !slices.ContainsFunc(j.Needs, func(n needDef) bool { return n.Job != absent }) {
		return c
	}
	if !slices.ContainsFunc(j.When, func(c condition) bool { return c.Status != "" }) && g.chance(0.7) {
		c.Status = pick(g, slices.Sorted(maps.Keys(statusExpressions))...)
	}
	c.Result = g.chance(0.2)
	return c
}

// holdsFor reports whether the parts that describe the build hold. c may be nil.
func (c *ifDef) holdsFor(b *build) bool {
	return c == nil || (!c.Input || b.input) && (!c.Schedule || b.when != schedule)
}

// applyIf applies the "if" of a job that its "when" does not exclude. If that needs the results of its dependencies, the
// job becomes a placeholder. planner is as in evaluate.
func (j *job) applyIf(planner *job) {
	c := j.def.If
	if c == nil || j.excluded {
		return
	}
	j.excluded = !c.holdsFor(j.build) || c.Second && j.isFirstCombination()

	states := statusExpressions[c.Status]
	after, isLikeWhen := map[string]string{
		"": j.after, "success()": "", "failure()": onFailure, "always()": always, "!cancelled()": always,
	}[c.Status]
	if !isLikeWhen {
		after = always
	}

	if planner != nil && planner.kind == placeholder || len(j.def.Needs) == 0 { // their results are known
		state := j.stateOfNeeds()
		anyFailed := j.dependsOn(func(other *job) bool { return other.hasFailed() && j.seesResultOf(other) })
		j.excluded = j.excluded || c.Flag && j.reads != "true" || c.Result && !anyFailed ||
			states != nil && !slices.Contains(states, state)
		if !isLikeWhen && (state == "" || state == onFailure) {
			after = state
		}
	} else if !j.excluded && j.kind == runsSteps && (c.Result || !isLikeWhen) {
		j.kind, j.name = placeholder, "plan "+j.name
	}
	if !j.excluded {
		j.after = after
	}
}

func (j *job) isFirstCombination() bool {
	return j.suffix == " (1)" || strings.HasPrefix(j.suffix, " (1, ")
}

// seesResultOf reports whether a dependency is in the needs context of the condition of j. A generated job sees only its
// own file.
func (j *job) seesResultOf(other *job) bool {
	file := j.qualify("")
	return file == j.pipeline.prefix() || strings.HasPrefix(other.declared, file)
}

// refusesCancel reports whether a dependency of j was canceled, and its "if" does not ask for that case.
func (j *job) refusesCancel() bool {
	if j.after != always || j.def.If == nil || j.def.If.Status == "" {
		return false
	}
	state := j.stateOfNeeds()
	return (state == onCancel || state == onBoth) && !slices.Contains(statusExpressions[j.def.If.Status], state)
}

// stateOfNeeds returns the state of the dependencies of j, which have all ended.
func (j *job) stateOfNeeds() string {
	strict := *j
	strict.after = ""
	stopped := j.dependsOn(func(n *job) bool { return n.status == canceled && n.cause != byNeeds && n.cause != bySibling })
	switch {
	case stopped && j.dependsOn((*job).hasFailed):
		return onBoth
	case stopped:
		return onCancel
	case j.dependsOn((*job).hasFailed):
		return onFailure
	case strict.readiness() == queued:
		return ""
	}
	return neither
}
