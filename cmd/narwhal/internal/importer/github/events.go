package github

// This file converts "on" to the "when" of each job, and to the pipeline's inputs and schedules.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/filter"
)

const (
	// selectorInput selects the workflow of a manual or scheduled build. "when" reads it from selectorVariable.
	selectorInput    = "workflow"
	selectorVariable = "SELECTED_WORKFLOW"
	mergeQueueRefs   = "refs/heads/gh-readonly-queue/**"
	dispatch         = "workflow_dispatch"
)

// addSelector adds the input that selects a workflow, if several have manual or scheduled builds.
func (c *converter) addSelector() {
	var names []string
	var selected []*flow
	for _, f := range c.flows {
		if f.in.Event(dispatch) != nil || f.in.Event("schedule") != nil {
			name := draft.Unique(baseName(f.in.Path), func(name string) bool { return slices.Contains(names, name) })
			names, selected = append(names, name), append(selected, f)
		}
	}
	if len(selected) < 2 {
		return
	}
	for i, f := range selected {
		f.selector = draft.Lit(names[i])
		f.env.Set(selectorVariable, draft.Ref("inputs."+selectorInput))
	}
	c.out.Inputs = []draft.Input{
		{Name: selectorInput, Type: "choice", Options: names, Required: true, Description: "The workflow to run"},
	}
}

func (f *flow) readEvents() {
	for _, e := range f.in.On {
		switch kind, isActivity := activity.KindOf(e.Name); {
		case e.Name == "push":
			f.push(e)
		case e.Name == "merge_group":
			c := f.filtered(e, "branches", "NARWHAL_BASE")
			c.Env = append(c.Env, draft.Match{Name: "NARWHAL_REF", Globs: []draft.Text{mergeQueueRefs}})
			f.addTrigger("pull_request", c)
		case e.Name == "schedule", e.Name == dispatch:
			f.selected(e)
		case isActivity:
			f.activity(e, kind)
		case e.Name != "workflow_call":
			f.Problem(f.at(e.Pos), "narwhal starts no builds for the event "+draft.Quote(e.Name),
				`start the build with "narwhal start" or the API`)
		case len(f.in.On) == 1:
			f.Problem(f.at(e.Pos), "a reusable workflow starts no builds", "import the workflow that calls it")
		default:
			f.out.Note(f.at(e.Pos), `"workflow_call" is left out: it starts no build by itself`)
		}
	}
}

// addTrigger adds an alternative to "when". Events with the same filters share one.
func (f *flow) addTrigger(event string, c draft.Condition) {
	for i, old := range f.triggers {
		if old.HasFiltersOf(c) {
			f.triggers[i].Events = append(old.Events, event)
			return
		}
	}
	c.Events = []string{event}
	f.triggers = append(f.triggers, c)
}

func (f *flow) push(e workflow.Event) {
	branches, tags := patterns(e, "branches"), patterns(e, "tags")
	if branches != nil || tags == nil {
		f.addTrigger("push", f.filtered(e, "branches", "NARWHAL_BRANCH"))
	}
	if tags != nil || branches == nil {
		f.addTrigger("tag", f.filtered(e, "tags", "NARWHAL_TAG"))
	}
}

// activity converts an event that has "types".
func (f *flow) activity(e workflow.Event, kind activity.Kind) {
	c := f.filtered(e, "branches", "NARWHAL_BASE")
	c.Actions = e.Filters["types"]
	switch {
	case e.Name == activity.PullRequest:
		hasQueue := func(other *flow) bool { return other.in.Event("merge_group") != nil }
		if slices.ContainsFunc(f.flows, hasQueue) {
			c.Env = append(c.Env, draft.Match{Name: "NARWHAL_REF", Globs: []draft.Text{"!" + mergeQueueRefs}})
		}
	case e.Name == activity.WorkflowRun:
		c = f.afterRun(e)
	case c.Actions == nil:
		c.Actions = kind.Actions
	}
	c.Actions = slices.DeleteFunc(slices.Clone(c.Actions), func(action string) bool {
		if !slices.Contains(kind.Actions, action) {
			f.Problem(f.at(e.Pos), "narwhal starts no builds for the type "+draft.Quote(action)+" of "+e.Name,
				`list only the other types in "types"`)
		}
		return !slices.Contains(kind.Actions, action)
	})
	f.addTrigger(e.Name, c)
}

// afterRun converts workflow_run.
func (f *flow) afterRun(e workflow.Event) draft.Condition {
	c := f.filtered(e, "branches", "NARWHAL_RUN_BRANCH")
	if c.Actions, c.Workflows = e.Filters["types"], f.globs(e, e.Filters["workflows"]); c.Actions == nil {
		c.Actions = []string{"requested", activity.Completed}
	}
	for _, other := range f.flows {
		if slices.Contains(e.Filters["workflows"], other.name()) {
			f.Problem(f.at(e.Pos), "the workflow "+draft.Quote(other.name())+" becomes a part of the same pipeline",
				`replace the event with "needs", or import each workflow into its own file in .narwhal/`)
		}
	}
	return c
}

// selected converts schedule or workflow_dispatch.
func (f *flow) selected(e workflow.Event) {
	var c draft.Condition
	var inputs []draft.Pair
	if f.selector != "" {
		c.Env = []draft.Match{{Name: selectorVariable, Globs: []draft.Text{f.selector}}}
		inputs = []draft.Pair{{Name: selectorInput, Value: f.selector}}
	}
	for _, s := range e.Schedules {
		f.out.Schedules = append(f.out.Schedules, draft.Schedule{Cron: s.Cron, Timezone: s.Timezone, Inputs: inputs})
	}
	for _, in := range e.Inputs {
		f.addInput(in)
	}
	f.addTrigger(strings.Replace(e.Name, dispatch, "manual", 1), c)
}

// cron returns an operand for github.event.schedule, which is empty in narwhal.yml.
func (j *job) cron() string {
	e := j.flow.top.in.Event("schedule")
	if e == nil || len(e.Schedules) == 0 {
		return "null"
	}
	if len(e.Schedules) > 1 {
		j.problem("an expression reads which of several schedules started the build",
			`give each entry of "schedule" an input, and read that`)
	}
	return "case(github.event_name == 'schedule', " + expr.Literal(expr.Str(e.Schedules[0].Cron)) + ", null)"
}

func (f *flow) addInput(in workflow.Input) {
	out := draft.Input{
		Name: strings.ToLower(in.Name), Default: in.Default.String(), Options: in.Options,
		Description: strings.Join(strings.Fields(in.Description), " "),
	}
	if in.Type != "string" && in.Type != "environment" {
		out.Type = in.Type
	}
	if out.Default == "" && len(out.Options) > 0 {
		out.Default = out.Options[0]
	}
	out.Required = in.Required && out.Default == "" && out.Type != "boolean"
	if out.Required && (f.selector != "" || f.in.Event("schedule") != nil) {
		out.Required = false
		f.out.Note(f.at(in.Pos), "the input "+out.Name+" is optional, because other builds share the inputs")
	}
	i := slices.IndexFunc(f.out.Inputs, func(old draft.Input) bool { return old.Name == out.Name })
	if i < 0 {
		f.out.Inputs = append(f.out.Inputs, out)
	} else if old := f.out.Inputs[i]; old.Type != out.Type || old.Default != out.Default ||
		!slices.Equal(old.Options, out.Options) {
		f.Problem(f.at(in.Pos), "another workflow defines the input "+draft.Quote(out.Name)+" differently",
			"rename one of them")
	}
}

// patterns returns a filter such as "branches", or the negation of its counterpart "branches-ignore".
func patterns(e workflow.Event, key string) []string {
	all := slices.Clone(e.Filters[key])
	for _, p := range e.Filters[key+"-ignore"] {
		all = append(all, strings.TrimPrefix("!"+p, "!!"))
	}
	return all
}

// filtered returns a condition with the event's filter for branches or tags, and for paths. variable holds the name
// that the former matches.
func (f *flow) filtered(e workflow.Event, key, variable string) (c draft.Condition) {
	list := patterns(e, key)
	if key == "branches" {
		c.Paths = f.globs(e, patterns(e, "paths"))
	}
	switch program, ok := awkProgram(list); {
	case ok && slices.ContainsFunc(list, isNoGlob):
		script := `printf '%s\n' "$` + variable + `" | awk ` + draft.ShellQuote(program)
		name, _ := f.values.Add("matches", draft.Lit(script)).Name()
		c.Env = []draft.Match{{Name: name, Globs: []draft.Text{"true"}}}
	case key == "tags":
		c.Tags = f.globs(e, list)
	default:
		c.Branches = f.globs(e, list)
	}
	return c
}

// isNoGlob reports whether a pattern has a character with another meaning in narwhal's globs.
func isNoGlob(pattern string) bool { return strings.ContainsAny(pattern, `?+[]{}\`) }

func (f *flow) globs(e workflow.Event, list []string) []draft.Text {
	if i := slices.IndexFunc(list, isNoGlob); i >= 0 {
		f.Problem(f.at(e.Pos), "the pattern "+draft.Quote(list[i])+" has no equivalent glob", `write it in "when"`)
		return nil
	}
	return draft.Lits(list)
}

// portable matches the patterns whose regular expressions mean the same in all versions of awk.
var portable = lazyregexp.New(`^(\*\*?|(\[[0-9A-Za-z.-]+\]|\\[+?]|[0-9A-Za-z_./@-])[?+]?)+$`)

// awkProgram returns a program that prints whether its input matches a filter.
func awkProgram(list []string) (program string, ok bool) {
	for i, pattern := range list {
		pattern, excludes := strings.CutPrefix(pattern, "!")
		re, err := filter.Regexp(pattern)
		if err != nil || !portable.MatchString(pattern) {
			return "", false
		}
		if i == 0 && excludes {
			program = "{ m = 1 } "
		}
		program += "/^" + re + "$/ { m = " + map[bool]string{true: "0", false: "1"}[excludes] + " } "
	}
	return program + `END { print m ? "true" : "false" }`, true
}
