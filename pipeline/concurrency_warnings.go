package pipeline

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// refVariables are the variables that identify the ref of a build only for some events.
var refVariables = []string{
	"NARWHAL_BRANCH", "NARWHAL_TAG", "NARWHAL_PULL_REQUEST", "NARWHAL_BASE", "NARWHAL_SOURCE_BRANCH",
}

// refKinds lists, for each event with several refs, the variables that have different values for those refs.
var refKinds = []struct {
	event, plural string
	variables     []string
}{
	{"push", "branches", []string{"NARWHAL_BRANCH", "NARWHAL_SOURCE_BRANCH"}},
	{eventPullRequest, "pull requests", []string{"NARWHAL_PULL_REQUEST", "NARWHAL_SOURCE_BRANCH"}},
	{"tag", "tags", []string{"NARWHAL_TAG"}},
}

// warnSharedGroup reports a group that more builds share than its name suggests.
func (r *reader) warnSharedGroup(job *Job, f *File, decl *jobDecl) {
	if !r.scope.static || job.Concurrency == nil {
		return
	}

	setting, _ := findEntry(slices.Concat(decl.settings, f.top.settings), "concurrency")
	options, name := quietEntries(setting.value), setting.value
	if group, ok := findEntry(options, "group"); ok {
		name = group.value
	}
	used := make(map[string]bool)
	collectVariables(name.Value, r.scope.env, nil, used, make(map[*variable]bool))

	if job.Concurrency.CancelInProgress && !r.warnedGroups[name] {
		r.warnSharedByRefs(name, used, f, decl)
	}

	literal, _, _ := strings.Cut(name.Value, "${")
	hasOwner := used["NARWHAL_REPO"] || used["NARWHAL_BUILD"] || used["NARWHAL_COMMIT"] ||
		strings.Contains(literal, "/") || strings.Contains(job.Concurrency.Group, "/")
	if !hasOwner && !hasEntry(options, "limit") {
		r.warnf(name, "concurrency: all repositories that use this name share the group and wait for each other; "+
			`start it with "${NARWHAL_REPO}/", or set "limit" if you mean to share it`)
	}
}

// warnSharedByRefs reports a group with cancel_in_progress that is meant for one ref, and that different refs share for
// some event of the job. used has the variables in its name.
func (r *reader) warnSharedByRefs(name *yaml.Node, used map[string]bool, f *File, decl *jobDecl) {
	isUsed := func(variable string) bool { return used[variable] }
	first := slices.IndexFunc(refVariables, isUsed)
	if first < 0 || used["NARWHAL_REF"] || used["NARWHAL_COMMIT"] || used["NARWHAL_BUILD"] {
		return
	}
	var shared []string
	for _, kind := range refKinds {
		if !slices.ContainsFunc(kind.variables, isUsed) && r.runsForSeveralRefs(f, decl, kind.event) {
			shared = append(shared, kind.plural)
		}
	}
	if len(shared) == 0 {
		return
	}
	if r.warnedGroups == nil {
		r.warnedGroups = make(map[*yaml.Node]bool)
	}
	r.warnedGroups[name] = true
	r.warnf(name, "concurrency.group: ${%s} is the same for different %s, so their builds share the group and "+
		"cancel or delay each other; use ${NARWHAL_REF}", refVariables[first], strings.Join(shared, " and "))
}

// collectVariables adds to used the names that text refers to, directly or through env, and that env does not define.
// self is the variable that text defines, or nil.
func collectVariables(text string, env *layer, self *variable, used map[string]bool, visited map[*variable]bool) {
	segments, _ := splitRefs(text) // the caller has reported any error
	for _, seg := range segments {
		if !seg.ref {
			continue
		}
		_, builtIn := Facts{}.variables()[seg.text]
		switch v, definedIn := env.find(seg.text, self); {
		case v == nil || builtIn:
			used[seg.text] = true
		case !visited[v]:
			visited[v] = true
			collectVariables(v.text, definedIn, v, used, visited)
		}
	}
}

// runsForSeveralRefs reports whether the "when" of a job, and that of its pipeline, match several refs of an event.
func (r *reader) runsForSeveralRefs(f *File, decl *jobDecl, event string) bool {
	levels := [][]entry{slices.Concat(decl.settings, f.top.settings)}
	if decl.file != nil {
		levels = append(levels, f.top.settings)
	}
	for _, settings := range levels {
		if when, ok := findEntry(settings, "when"); ok && !r.matchesSeveralRefs(when.value, event) {
			return false
		}
	}
	return true
}

// matchesSeveralRefs ignores an alternative that tests one of narwhal's variables, because that may exclude the event.
func (r *reader) matchesSeveralRefs(when *yaml.Node, event string) bool {
	names := make(map[string]bool)
	for _, n := range asList(when) {
		c := r.condition(resolve(n))
		env, tests := findEntry(quietEntries(n), "env")
		if tests && slices.ContainsFunc(quietEntries(env.value), func(e entry) bool { return isBuiltIn(e.key) }) {
			continue
		}
		// The globs are unknown if they have references, so the keys decide which events can match.
		own, other, globs := "branch", "tag", c.branches
		if event == "tag" {
			own, other, globs = other, own, c.tags
		}
		keys := quietEntries(n)
		if !matchGlobs(c.events, event) || hasEntry(keys, other) {
			continue
		}
		if event == eventPullRequest || !hasEntry(keys, own) {
			return true
		}
		for _, glob := range globs {
			names[glob] = true
			if strings.ContainsAny(glob, "*?!") || len(names) > 1 {
				return true
			}
		}
	}
	return false
}
