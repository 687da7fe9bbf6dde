package pipeline

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// merger merges rewritten trees, for "include" and for "extends". Maps are merged key by key, and any other value
// replaces the earlier one. The exceptions are "when" and the values of variables, which are replaced as a whole, and
// "secrets", which are added up. It modifies neither tree.
type merger struct {
	*loader
	siblings bool // the trees are two entries of one "include"
}

// top merges the top levels of two files.
func (m merger) top(base, over *yaml.Node) *yaml.Node {
	return m.maps(base, over, func(key string, base, over *yaml.Node) *yaml.Node {
		if key == "jobs" {
			return m.jobs(base, over)
		}
		m.warnReplacedList(key, base, over)
		return m.setting(key, base, over)
	})
}

// jobs merges the "jobs" of two files.
func (m merger) jobs(base, over *yaml.Node) *yaml.Node {
	withSteps := make(map[string]bool)
	for _, e := range slices.Concat(pairs(base), pairs(over)) {
		withSteps[e.key] = withSteps[e.key] || hasKey(e.value, "steps")
	}

	usedByBase, usedByOver := extendedNames(base), extendedNames(over)
	return m.maps(base, over, func(name string, base, over *yaml.Node) *yaml.Node {
		if isTemplate(name) {
			m.warnSameTemplate(name, base, over, usedByBase[name] && usedByOver[name])
		} else {
			m.warnSameName(name, base, over, withSteps)
		}
		return m.job(base, over)
	})
}

func (m merger) job(base, over *yaml.Node) *yaml.Node { return m.maps(base, over, m.setting) }

// setting merges two values of a key of a job or of the top level.
func (m merger) setting(key string, base, over *yaml.Node) *yaml.Node {
	switch {
	case key == "when":
		return m.replace(key, base, over)
	case key == "resources":
		return m.value(key, expandAuto(base), expandAuto(over))
	case key == "env":
		return m.maps(base, over, m.replace)
	case key == "secrets" && base.Kind == yaml.SequenceNode && over.Kind == yaml.SequenceNode && !sameTree(base, over):
		seen := make(map[string]bool)
		return listNode(over, slices.DeleteFunc(slices.Concat(base.Content, over.Content), func(n *yaml.Node) bool {
			duplicate := seen[n.Value]
			seen[n.Value] = true
			return duplicate && n.Kind == yaml.ScalarNode
		}))
	}
	return m.value(key, base, over)
}

func (m merger) value(key string, base, over *yaml.Node) *yaml.Node {
	if base.Kind == yaml.MappingNode && over.Kind == yaml.MappingNode {
		return m.maps(base, over, m.value)
	}
	return m.replace(key, base, over)
}

// replace returns over. It reports an error if both values come from the same line of a file that is included twice,
// because the inputs of the first include would be lost.
func (m merger) replace(key string, base, over *yaml.Node) *yaml.Node {
	baseFile, baseLine := m.files.locate(base)
	overFile, overLine := m.files.locate(over)
	if m.siblings && baseFile.name == overFile.name && baseLine == overLine && !sameTree(base, over) {
		m.errorf(over, "%s: the file is included twice, and its inputs give this key two values; "+
			"set the key in a job or template that has an input in its name, such as test-${inputs.version}", short(key))
	}
	return over
}

// maps merges two maps, and calls both for the keys that they share. If either is not a map, it returns over.
func (m merger) maps(base, over *yaml.Node, both func(key string, base, over *yaml.Node) *yaml.Node) *yaml.Node {
	if base.Kind != yaml.MappingNode || over.Kind != yaml.MappingNode {
		return over
	}
	all := pairs(base)
	index := make(map[string]int, len(all))
	for i, e := range all {
		index[e.key] = i
	}
	for _, e := range pairs(over) {
		if i, shared := index[e.key]; shared {
			all[i] = entry{e.key, e.at, both(e.key, all[i].value, e.value)}
		} else {
			all = append(all, e)
		}
	}
	out := mapNode(over, all)
	out.Style &= base.Style
	return out
}

// sameTree reports whether two rewritten trees have the same content.
func sameTree(a, b *yaml.Node) bool {
	return a.Kind == b.Kind && a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, sameTree)
}
