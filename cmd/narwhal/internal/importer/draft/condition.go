package draft

import (
	"reflect"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// Condition is an entry of "when". All its fields must match. The zero Condition is on_success.
type Condition struct {
	Events, Actions       []string
	Workflows             []Text
	Branches, Tags, Paths []Text // globs; the last match decides, and ! excludes
	Env                   []Match
	Status                []string // success, failure, canceled, timeout
	Manual                bool
}

// HasFiltersOf reports whether two conditions differ only in their events.
func (c Condition) HasFiltersOf(other Condition) bool {
	c.Events = other.Events
	return reflect.DeepEqual(c, other)
}

// And joins the expressions that are not empty.
func And(expressions ...string) string {
	all := slices.DeleteFunc(slices.Clone(expressions), func(e string) bool { return e == "" })
	for i, e := range all {
		if len(all) > 1 && strings.Contains(e, "||") {
			all[i] = "(" + e + ")"
		}
	}
	return strings.Join(all, " && ")
}

// Match compares a variable with globs.
type Match struct {
	Name  string
	Globs []Text
}

// Always returns the condition of a job or step that runs after success and after failure.
func Always() []Condition { return []Condition{{Status: []string{"success", "failure"}}} }

// Never returns a condition that no build matches.
func Never() []Condition { return []Condition{{Env: []Match{{"NARWHAL", []Text{"false"}}}}} }

// TestTheResult is the fix for a condition on the result of one job that the import cannot write.
const TestTheResult = `compare needs.JOB.result in "if"`

// ResultOf returns the expression for the result of a job in "needs".
func ResultOf(job string) string { return "needs" + Member(job) + ".result" }

// Member returns the part of an expression that selects a member of an object.
func Member(name string) string {
	if IsVariableName(strings.ReplaceAll(name, "-", "0")) {
		return "." + name
	}
	return "[" + expr.Literal(expr.Str(name)) + "]"
}
