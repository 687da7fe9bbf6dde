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
	Result   bool   `yaml:"result,omitempty"`   // a job in "needs" has failed
}

// neither is the state of dependencies of which none has failed, but one is skipped or canceled. The other states are ""
// and onFailure.
const neither = "neither"

// statusExpressions has the states in which each expression holds.
var statusExpressions = map[string][]string{
	"success()":              {""},
	"failure()":              {onFailure},
	"always()":               {"", onFailure, neither},
	"!cancelled()":           {"", onFailure, neither},
	"!failure()":             {"", neither},
	"!success()":             {onFailure, neither},
	"success() || failure()": {"", onFailure},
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
	add(c.Result, "contains(needs.*.result, 'failure')")
	return `"` + strings.Join(parts, " && ") + `"`
}

func (g *generator) jobIf(j *jobDef, o jobOptions) *ifDef {
	c := &ifDef{Input: o.inputs && g.chance(0.2), Schedule: g.chance(0.2), Flag: j.Reads != "" && g.chance(0.4)}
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
	j.excluded = !c.holdsFor(j.build)
	states := statusExpressions[c.Status]
	if planner != nil && planner.kind == placeholder || len(j.def.Needs) == 0 { // their results are known
		state := j.stateOfNeeds()
		anyFailed := slices.ContainsFunc(j.needs, func(n need) bool { return n.hasFailed() })
		j.excluded = j.excluded || c.Flag && j.reads != "true" || c.Result && !anyFailed ||
			states != nil && !slices.Contains(states, state)
		if len(states) == 2 {
			states = []string{state}
		}
	} else if !j.excluded && j.kind == runsSteps && (c.Result || len(states) == 2) {
		j.kind, j.name = placeholder, "plan "+j.name
	}
	switch {
	case len(states) == 1 && states[0] != neither:
		j.after = states[0]
	case states != nil:
		j.after = always
	}
}

// stateOfNeeds returns the state of the dependencies of j, which have all ended.
func (j *job) stateOfNeeds() string {
	strict := *j
	strict.after = ""
	switch {
	case j.dependsOn((*job).hasFailed):
		return onFailure
	case strict.readiness() == queued:
		return ""
	}
	return neither
}
