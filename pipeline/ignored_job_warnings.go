package pipeline

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// warnIgnoredJobs reports the entries of a file's "jobs" that would run if their name did not start with "x-", unless
// an alias refers to them or to a part of them.
func (l *loader) warnIgnoredJobs(root *yaml.Node) {
	jobs, ok := findEntry(quietEntries(root), "jobs")
	if !ok || jobs.value.Kind != yaml.MappingNode {
		return
	}

	var aliased map[*yaml.Node]bool
	for pair := range slices.Chunk(jobs.value.Content, 2) {
		name := resolve(pair[0]).Value
		if !strings.HasPrefix(name, "x-") || !slices.ContainsFunc(quietEntries(pair[1]), givesJobWork) {
			continue
		}

		if aliased == nil {
			aliased = make(map[*yaml.Node]bool)
			addAliased(root, aliased)
		}
		if !containsNode(pair[1], aliased) {
			l.warnf(pair[0], `jobs: %s never runs, because keys that start with "x-" are ignored; rename the job, `+
				`or start its name with "." to keep it as a template`, quote(name))
		}
	}
}

func givesJobWork(e entry) bool { return e.key == "steps" || e.key == "trigger" || e.key == "extends" }

// addAliased adds the targets of the aliases in n to a set.
func addAliased(n *yaml.Node, set map[*yaml.Node]bool) {
	if n.Alias != nil {
		set[n.Alias] = true
	}
	for _, child := range n.Content {
		addAliased(child, set)
	}
}

// containsNode reports whether n or a part of it is in a set. It follows no aliases.
func containsNode(n *yaml.Node, set map[*yaml.Node]bool) bool {
	return set[n] || slices.ContainsFunc(n.Content, func(child *yaml.Node) bool { return containsNode(child, set) })
}
