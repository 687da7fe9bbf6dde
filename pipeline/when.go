package pipeline

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// condition is one alternative of a when. What is nil fits everything.
type condition struct {
	events, branches, tags, paths []string
	env                           []envCondition
	success, failure              bool // what must have become of what came before
	manual                        bool
}

// wish is a variable that must have one of some values.
type envCondition struct {
	name, value string
	globs       []string
}

// verdict is what a when comes to.
type whenResult struct {
	When
	skip string // why it doesn't run
}

// whenOf reads the first when there is of a job. Facts are nil while they aren't known.
func (r *reader) jobWhen(facts *Facts, b *jobDecl, levels ...[]entry) whenResult {
	for _, all := range levels {
		for _, e := range all {
			if e.key != "when" {
				continue
			}
			conditions, ok := r.conditions(e.value)
			if ok && len(b.needs) == 0 && !slices.ContainsFunc(conditions, func(c condition) bool { return c.success }) {
				r.warnf(e.at, "when: job %s never runs: it waits for a failure of what it needs, and needs nothing", quote(b.name))
			}
			if slices.ContainsFunc(conditions, func(c condition) bool { return c.branches != nil && c.events == nil && !c.manual }) {
				r.anyEventWhen = e.at
			}
			if !ok || facts == nil {
				return whenResult{}
			}
			return r.evaluate(conditions, *facts)
		}
	}
	return whenResult{}
}

// when reads a step's alternatives and, where facts are known, weighs them.
func (r *reader) when(n *yaml.Node, facts *Facts) whenResult {
	conditions, ok := r.conditions(n)
	if !ok {
		return whenResult{}
	}
	if facts == nil { // whatever the facts are: a person is asked
		automatic := slices.ContainsFunc(conditions, func(c condition) bool { return !c.manual })
		return whenResult{When: When{Manual: !automatic}}
	}
	return r.evaluate(conditions, *facts)
}

// conditions reads alternatives; ok is false where there is something wrong with one.
func (r *reader) conditions(n *yaml.Node) (all []condition, ok bool) {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		if items, ok = r.items(n, "when"); !ok {
			return nil, false
		}
		if len(items) == 0 {
			r.errorf(n, "when: is empty: it needs at least one alternative")
			return nil, false
		}
	}
	for _, item := range items {
		before := len(r.errs)
		c := r.condition(item)
		if len(r.errs) == before {
			all = append(all, c)
		}
	}
	if mixesApproval(all) {
		r.errorf(n, "when: a person is asked after one outcome, and not after the other: write two jobs, or two steps, one with the manual entry and one with the others")
	}
	return all, len(all) == len(items)
}

// mixed reports whether there are commits for which a person is surely asked after one
// outcome alone. One job can't do that.
func mixesApproval(all []condition) bool {
	for _, manual := range all {
		var automatic condition
		for _, c := range all {
			if !c.manual && c.overlaps(manual) {
				automatic.addOutcomes(c)
			}
		}
		if manual.manual && (automatic.success || automatic.failure) && manual.hasOutcomeOutside(automatic) {
			return true
		}
	}
	return false
}

// meets reports whether what fits one of two surely fits the other too: where one
// wants nothing of a commit, or both want the same.
func (c condition) overlaps(other condition) bool {
	for _, inst := range []*condition{&c, &other} {
		inst.success, inst.failure, inst.manual = false, false, false
	}
	return reflect.DeepEqual(c, other) || reflect.DeepEqual(c, condition{}) || reflect.DeepEqual(other, condition{})
}

// join adds the outcomes of another.
func (c *condition) addOutcomes(other condition) {
	c.success, c.failure = c.success || other.success, c.failure || other.failure
}

// beyond reports whether c allows an outcome that other doesn't.
func (c condition) hasOutcomeOutside(other condition) bool {
	return c.success && !other.success || c.failure && !other.failure
}

// weigh joins the alternatives that fit: any of them is enough. Where only those that
// ask a person allow an outcome, one is asked, whatever the outcome.
func (r *reader) evaluate(all []condition, facts Facts) whenResult {
	var reasons []string
	var manual, automatic condition
	for _, c := range all {
		if reason := r.mismatch(c, facts); reason != "" {
			reasons = append(reasons, reason)
			continue
		}
		if c.manual {
			manual.addOutcomes(c)
		} else {
			automatic.addOutcomes(c)
		}
	}
	switch {
	case len(reasons) == len(all) && len(all) == 1:
		return whenResult{skip: reasons[0]}
	case len(reasons) == len(all):
		const most = 5
		return whenResult{skip: fmt.Sprintf("none of %d conditions fits: %s", len(all), strings.Join(reasons[:min(most, len(reasons))], " · "))}
	}
	v := whenResult{When: When{Manual: manual.hasOutcomeOutside(automatic)}}
	automatic.addOutcomes(manual)
	switch {
	case automatic.success && automatic.failure:
		v.On = Always
	case automatic.failure:
		v.On = OnFailure
	}
	return v
}

// misses says why a condition doesn't fit; empty where it does.
func (r *reader) mismatch(c condition, f Facts) string {
	switch {
	case !matchGlobs(c.events, f.Event):
		return fmt.Sprintf("event is %s; it wants %s", f.Event, describeGlobs(c.events))
	case c.branches != nil && f.targetBranch() == "":
		return "there is no branch; it wants " + describeGlobs(c.branches)
	case !matchGlobs(c.branches, f.targetBranch()):
		return fmt.Sprintf("branch is %s; it wants %s", quoteIfNeeded(f.targetBranch()), describeGlobs(c.branches))
	case c.tags != nil && f.Tag == "":
		return "there is no tag; it wants " + describeGlobs(c.tags)
	case !matchGlobs(c.tags, f.Tag):
		return fmt.Sprintf("tag is %s; it wants %s", quoteIfNeeded(f.Tag), describeGlobs(c.tags))
	case c.paths != nil && f.ChangedKnown && !r.anyPathMatches(pathGlobs(c.paths), f.Changed):
		return "no changed path fits " + describeGlobs(c.paths)
	}
	for _, w := range c.env {
		if !matchGlobs(w.globs, w.value) {
			return fmt.Sprintf("%s is %s; it wants %s", w.name, quote(w.value), describeGlobs(w.globs))
		}
	}
	return ""
}

// touches says whether one of the paths fits.
func (r *reader) anyPathMatches(globs, paths []string) bool {
	size := 0
	for _, g := range globs {
		size += len(g)
	}
	for _, path := range paths {
		if r.globWork += size * (len(path) + 1); r.globWork > maxGlobWork || matchGlobs(globs, path) {
			return true
		}
	}
	return false
}

// wants lists globs for people.
func describeGlobs(globs []string) string {
	const most = 5
	var assignments []string
	for _, g := range globs[:min(most, len(globs))] {
		part, negated := strings.CutPrefix(g, "!")
		if part = quoteIfNeeded(part); negated {
			part = "not " + part
		}
		assignments = append(assignments, part)
	}
	if len(globs) > most {
		assignments = append(assignments, "…")
	}
	return strings.Join(assignments, " or ")
}

// plain shows a name, in quotes only where it would not be one word.
func quoteIfNeeded(s string) string {
	if len(s) > maxNameLen || strings.ContainsFunc(s, func(c rune) bool { return c == ' ' || c == '"' || isControl(c) }) || s == "" {
		return quote(s)
	}
	return s
}

// condition reads one alternative.
func (r *reader) condition(n *yaml.Node) condition {
	if n.Kind != yaml.MappingNode {
		return r.conditionKeyword(n)
	}
	c := condition{success: true}
	all, _ := r.fields(n, "when", inWhen)
	for _, e := range all {
		switch e.key {
		case "event":
			c.events = r.events(e.value)
		case "branch":
			c.branches = r.globs(e.value, "when.branch")
		case "tag":
			c.tags = r.globs(e.value, "when.tag")
		case "path":
			r.usesPaths = true
			c.paths = r.globs(e.value, "when.path")
		case "status":
			r.status(&c, e.value)
		case "env":
			c.env = r.envConditions(e.value)
		case "manual":
			r.boolean(&c.manual, e.value, "when.manual")
		}
	}
	if c.branches != nil && c.tags != nil {
		r.warnf(n, "when: this never fits: a commit has a branch or a tag, not both; a list of two would fit either")
	}
	return c
}

// conditionWord reads on_success, on_failure, always or manual.
func (r *reader) conditionKeyword(n *yaml.Node) condition {
	assignments := []string{statusSuccess, string(OnFailure), string(Always), onManual}
	s, ok := r.keyword(n, "when", assignments, "a map, or a list of these")
	if !ok {
		return condition{}
	}
	return condition{
		success: s != string(OnFailure),
		failure: s == string(OnFailure) || s == string(Always),
		manual:  s == onManual,
	}
}

// events reads names of events.
func (r *reader) events(n *yaml.Node) []string {
	var all []string
	for _, e := range r.oneOrMore(n, "when.event", maxNameLen, maxPaths) {
		if word := strings.TrimPrefix(e.text, "!"); !slices.Contains(eventNames, word) {
			r.errorf(e.at, "when.event: %s", invalidChoice(word, eventNames))
			continue
		}
		all = append(all, e.text)
	}
	return all
}

// globs reads one glob or a list of them.
func (r *reader) globs(n *yaml.Node, what string) []string {
	var all []posString
	for _, g := range r.oneOrMore(n, what, maxPathLen, maxPaths) {
		switch {
		case strings.ContainsAny(g.text, "[]{}"):
			r.errorf(g.at, "%s: %s: a glob has *, ?, ** and a leading ! alone; write alternatives as a list", what, quote(g.text))
		case g.text == "!":
			r.errorf(g.at, `%s: "!" has no glob behind it`, what)
		case what == "when.path" && !isInside(strings.TrimPrefix(g.text, "!")):
			r.errorf(g.at, "%s: %s: paths begin at the root of the repository, without / or ..", what, quote(g.text))
		default:
			all = append(all, g)
		}
	}
	r.warnGlobs(what, all, allKnown(n, all))
	return textsOf(all)
}

func (r *reader) status(c *condition, n *yaml.Node) {
	c.success = false
	assignments := []string{"success", "failure"}
	for _, s := range r.oneOrMore(n, "when.status", maxNameLen, maxPaths) {
		switch s.text {
		case "success":
			c.success = true
		case "failure":
			c.failure = true
		default:
			r.errorf(s.at, "when.status: %s", invalidChoice(s.text, assignments))
		}
	}
}

// wishes reads the env of a when: globs by the names of variables.
func (r *reader) envConditions(n *yaml.Node) []envCondition {
	all, _ := r.entries(n, "when.env")
	var conditions []envCondition
	for _, e := range all {
		w := envCondition{name: e.key, globs: r.globs(e.value, "when.env."+short(e.key))}
		value, ok, err := r.lookup(r.scope, nil, e.key)
		if err != nil {
			r.errorf(e.at, "when.env: %v", err)
		}
		if w.value = value; ok && w.globs != nil {
			conditions = append(conditions, w)
		}
	}
	return conditions
}
