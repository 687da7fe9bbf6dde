package pipeline

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// condition is one alternative of a "when". A nil list matches everything.
type condition struct {
	events, branches, tags, paths []string
	env                           []envCondition
	success, failure              bool // results of the dependencies that allow a run
	manual                        bool
	always                        bool // it is the keyword, which makes a step a cleanup step
	cleanup                       Cleanup
	activityFilter
}

// envCondition requires a variable's value to match a list of globs.
type envCondition struct {
	name, value string
	globs       []string
}

// whenResult is the result of evaluating a "when" for a commit.
type whenResult struct {
	When
	skip   string // why the job or step is skipped, or empty
	waived bool   // see Job.Waived
}

// jobWhen reads and evaluates the first "when" in levels. levels holds the job's settings, followed by the top-level
// settings. facts is nil during Read.
func (r *reader) jobWhen(facts *Facts, decl *jobDecl, levels ...[]entry) whenResult {
	for _, all := range levels {
		for _, e := range all {
			if e.key != "when" {
				continue
			}
			conditions, ok := r.conditions(e.value)
			if slices.ContainsFunc(conditions, condition.isCleanup) {
				r.errorf(e.value, `when.status: "canceled" and "timeout" are valid only in a step; `+
					`for a job that runs after any result of its "needs", write "when: always"`)
				return whenResult{}
			}
			if ok && len(decl.needs) == 0 && !slices.ContainsFunc(conditions, func(c condition) bool { return c.success }) {
				r.warnf(e.at, `when: job %s never runs, because it runs only after a failure and has no "needs"`, quote(decl.name))
			}
			if slices.ContainsFunc(conditions, func(c condition) bool { return c.branches != nil && c.events == nil && !c.manual }) {
				r.anyEventWhen = e.at
			}
			if ok && facts == nil {
				r.subscribe(conditions, e.at)
			}
			if !ok || facts == nil {
				return whenResult{}
			}
			return r.evaluateJob(conditions, decl, *facts)
		}
	}
	if facts == nil {
		return whenResult{}
	}
	return r.evaluateJob([]condition{{success: true}}, decl, *facts)
}

// when reads a step's "when", and evaluates it if facts is not nil.
func (r *reader) when(n *yaml.Node, facts *Facts) whenResult {
	conditions, ok := r.conditions(n)
	if !ok {
		return whenResult{}
	}
	if slices.ContainsFunc(conditions, condition.isCleanup) &&
		slices.ContainsFunc(conditions, func(c condition) bool { return c.manual }) {
		r.errorf(n, `when: a step that runs after "canceled" or "timeout" cannot wait for approval; remove "manual"`)
	}
	if facts == nil { // report only whether the step is manual for every commit
		automatic := slices.ContainsFunc(conditions, func(c condition) bool { return !c.manual })
		return whenResult{When: When{Manual: !automatic}}
	}

	result := r.evaluate(conditions, *facts)
	olderNodes := facts.Expressions != nil && facts.Expressions.Unsupported // they may lack cleanup steps
	if !olderNodes && slices.ContainsFunc(conditions, func(c condition) bool { return c.always }) {
		result.Cleanup = Cleanup{Canceled: true, Timeout: true}
	}
	return result
}

// conditions reads the alternatives of a "when". ok is false if any is invalid.
func (r *reader) conditions(n *yaml.Node) (all []condition, ok bool) {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		if items, ok = r.items(n, "when"); !ok {
			return nil, false
		}
		if len(items) == 0 {
			r.errorf(n, "when: must not be empty; add at least one condition")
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
		r.errorf(n, "when: approval would be required after one result but not after the other; "+
			"split this into two jobs or steps, one with the manual condition and one with the others")
	}
	return all, len(all) == len(items)
}

// mixesApproval reports whether some commit would certainly need approval after one result (success or failure) but
// not after the other. A single job cannot express that.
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

// overlaps reports whether two conditions certainly match the same commit: their commit filters are equal, or one of
// them has none.
func (c condition) overlaps(other condition) bool {
	for _, cond := range []*condition{&c, &other} {
		cond.success, cond.failure, cond.manual = false, false, false
		cond.always = false
	}
	return reflect.DeepEqual(c, other) || reflect.DeepEqual(c, condition{}) || reflect.DeepEqual(other, condition{})
}

// addOutcomes makes c also allow the results that other allows.
func (c *condition) addOutcomes(other condition) {
	c.success, c.failure = c.success || other.success, c.failure || other.failure
	c.cleanup.Canceled = c.cleanup.Canceled || other.cleanup.Canceled
	c.cleanup.Timeout = c.cleanup.Timeout || other.cleanup.Timeout
}

// hasOutcomeOutside reports whether c allows a result that other does not.
func (c condition) hasOutcomeOutside(other condition) bool {
	return c.success && !other.success || c.failure && !other.failure
}

// evaluate combines the alternatives that match the commit; one match is enough. If some result is allowed only by
// manual alternatives, approval is required after every result.
func (r *reader) evaluate(all []condition, facts Facts) whenResult {
	if !slices.ContainsFunc(all, func(c condition) bool { return c.refMismatch(facts) == "" }) {
		r.filters.isForOtherRefs = true
	}
	if !slices.ContainsFunc(all, func(c condition) bool { return r.allowsPush(c, facts) }) {
		r.filters.isDisabled = true
	}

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

	isUnchanged := func(reason string) bool { return strings.HasPrefix(reason, noChangedPath) }
	if len(reasons) == len(all) && slices.ContainsFunc(reasons, isUnchanged) {
		r.filters.skips = true
	}

	switch {
	case len(reasons) == len(all) && len(all) == 1:
		return whenResult{skip: reasons[0]}
	case len(reasons) == len(all):
		const limit = 5
		return whenResult{skip: fmt.Sprintf("none of %d conditions matches: %s",
			len(all), strings.Join(reasons[:min(limit, len(reasons))], " · "))}
	}
	result := whenResult{When: When{Manual: manual.hasOutcomeOutside(automatic)}}
	automatic.addOutcomes(manual)
	result.Cleanup = automatic.cleanup
	switch {
	case automatic.success && automatic.failure:
		result.On = Always
	case automatic.failure:
		result.On = OnFailure
	case !automatic.success && automatic.isCleanup():
		result.On = Never
	}
	return result
}

// refMismatch returns the reason why c does not match the event or the ref, or "".
func (c condition) refMismatch(f Facts) string {
	switch {
	case !matchGlobs(c.events, f.Event):
		return fmt.Sprintf("event is %s; requires %s", f.Event, describeGlobs(c.events))
	case c.branches != nil && f.targetBranch() == "":
		return "no branch; requires " + describeGlobs(c.branches)
	case !matchGlobs(c.branches, f.targetBranch()):
		return fmt.Sprintf("branch is %s; requires %s", quoteIfNeeded(f.targetBranch()), describeGlobs(c.branches))
	case c.tags != nil && f.Tag == "":
		return "no tag; requires " + describeGlobs(c.tags)
	case !matchGlobs(c.tags, f.Tag):
		return fmt.Sprintf("tag is %s; requires %s", quoteIfNeeded(f.Tag), describeGlobs(c.tags))
	}
	return ""
}

const noChangedPath = "no changed path matches "

// mismatch returns the reason why c does not match the commit, or "" if it matches.
func (r *reader) mismatch(c condition, f Facts) string {
	if reason := c.refMismatch(f); reason != "" {
		return reason
	}
	if c.paths != nil && !r.matchesChanges(pathGlobs(c.paths), f) {
		return noChangedPath + describeGlobs(c.paths)
	}

	for _, envCond := range c.env {
		if !matchText(envCond.globs, envCond.value) {
			return fmt.Sprintf("%s is %s; requires %s", envCond.name, quote(envCond.value), describeGlobs(envCond.globs))
		}
	}
	return c.mismatch(f)
}

// describeGlobs formats the first few globs for a skip reason.
func describeGlobs(globs []string) string {
	const limit = 5
	var parts []string
	for _, g := range globs[:min(limit, len(globs))] {
		part, negated := strings.CutPrefix(g, "!")
		if part = quoteIfNeeded(part); negated {
			part = "not " + part
		}
		parts = append(parts, part)
	}
	if len(globs) > limit {
		parts = append(parts, "…")
	}
	return strings.Join(parts, " or ")
}

// quoteIfNeeded quotes s if it is empty, too long, or not a single plain word.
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
	all, _ := r.fields(n, "when", whenSection)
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
		default:
			r.activityKey(&c, e)
		}
	}
	if c.branches != nil && c.tags != nil {
		r.warnf(n, `when: this never matches, because a build has a branch or a tag but not both; `+
			"to match either, write a list of two conditions")
	}
	return c
}

// conditionKeyword reads on_success, on_failure, always or manual.
func (r *reader) conditionKeyword(n *yaml.Node) condition {
	choices := []string{statusSuccess, string(OnFailure), string(Always), onManual}
	s, ok := r.keyword(n, "when", choices, "a map, or a list of these")
	if !ok {
		return condition{}
	}
	return condition{
		success: s != string(OnFailure),
		failure: s == string(OnFailure) || s == string(Always),
		manual:  s == onManual,
		always:  s == string(Always),
	}
}

// events reads when.event.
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
func (r *reader) globs(n *yaml.Node, keyPath string) []string {
	var all []posString
	for _, g := range r.oneOrMore(n, keyPath, maxPathLen, maxPaths) {
		switch {
		case strings.ContainsAny(g.text, "[]{}"):
			r.errorf(g.at, "%s: %s: globs here support only *, ?, ** and a leading !; write alternatives as a list",
				keyPath, quote(g.text))
		case g.text == "!":
			r.errorf(g.at, `%s: "!" must be followed by a glob`, keyPath)
		case isPathKey(keyPath) && !isInside(strings.TrimPrefix(g.text, "!")):
			r.errorf(g.at, `%s: %s: expected a path relative to the repository root, without ".." or a leading /`,
				keyPath, quote(g.text))
		default:
			all = append(all, g)
		}
	}
	r.warnGlobs(keyPath, all, allKnown(n, all))
	return textsOf(all)
}

// envConditions reads when.env, which maps variable names to globs.
func (r *reader) envConditions(n *yaml.Node) []envCondition {
	all, _ := r.entries(n, "when.env")
	var conditions []envCondition
	for _, e := range all {
		envCond := envCondition{name: e.key, globs: r.globs(e.value, "when.env."+short(e.key))}
		value, ok, err := r.lookup(r.scope, nil, conditionRef(e.key))
		if err != nil {
			r.errorf(e.at, "when.env: %v", err)
		}
		if envCond.value = value; ok && envCond.globs != nil {
			conditions = append(conditions, envCond)
		}
	}
	return conditions
}
