package pipeline

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// setParsed parses a scalar with parse and stores the result in *to.
func setParsed[T any](r *reader, to *T, e entry, keyPath, expected string, parse func(string) (T, error)) {
	s, ok := r.scalar(e.value, keyPath, expected)
	if !ok {
		return
	}
	v, err := parse(s)
	if err != nil {
		r.errorf(e.value, "%s: %s: %v", keyPath, quote(s), err)
		return
	}
	*to = v
}

func (r *reader) image(n *yaml.Node) (string, bool) {
	s, ok := r.line(n, "image", maxImageLen)
	if err := CheckImage(s); ok && err != nil {
		r.errorf(n, "image: %v", err)
		return "", false
	}
	return s, ok
}

func (r *reader) labels(n *yaml.Node) map[string]string {
	if isNull(n) {
		return nil
	}
	all, ok := r.entries(n, "labels")
	if !ok || len(all) == 0 {
		return nil
	}
	m := make(map[string]string, len(all))
	for _, e := range all {
		if !isLabelKey(e.key) {
			r.errorf(e.at, "labels: invalid name %s; use up to 63 letters, digits and _ . / -, starting with a letter or digit",
				quote(e.key))
			continue
		}
		if s, ok := r.line(e.value, "labels."+e.key, maxNameLen); ok {
			m[e.key] = s
		}
	}
	return m
}

func (r *reader) clone(to *Clone, n *yaml.Node) {
	all, _ := r.fields(n, "clone", cloneSection)
	for _, e := range all {
		switch e.key {
		case "depth":
			r.number(&to.Depth, e.value, "clone.depth", 0, maxCloneDepth)
		case "submodules":
			r.boolean(&to.Submodules, e.value, "clone.submodules")
		case "lfs":
			r.boolean(&to.LFS, e.value, "clone.lfs")
		case "merge":
			r.boolean(&to.Merge, e.value, "clone.merge")
		case "skip":
			r.boolean(&to.Skip, e.value, "clone.skip")
		}
	}
}

// number reads an integer and stores it in *to. It reports whether it stored a value.
func (r *reader) number(to *int, n *yaml.Node, keyPath string, lowest, highest int) bool {
	s, ok := r.scalar(n, keyPath, "an integer")
	if !ok {
		return false
	}
	v, err := strconv.Atoi(s)
	if err != nil || v < lowest || v > highest {
		r.errorf(n, "%s: expected an integer from %d to %d, found %s", keyPath, lowest, highest, quote(s))
		return false
	}
	*to = v
	return true
}

// lowerBoolean returns "true" or "false" for YAML 1.2's spellings of them, and any other text unchanged.
func lowerBoolean(s string) string {
	switch s {
	case "True", "TRUE", "False", "FALSE":
		return strings.ToLower(s)
	}
	return s
}

// boolean reads a YAML 1.2 boolean; YAML 1.1's yes, no, on and off are errors. An empty ${…} is false.
func (r *reader) boolean(to *bool, n *yaml.Node, keyPath string) {
	s, ok := r.scalar(n, keyPath, "true or false")
	if !ok {
		return
	}
	if s == "" && hasRefs(n.Value) {
		s = "false" // a matrix value that this combination does not have
	}
	if s = lowerBoolean(s); s != "true" && s != "false" {
		r.errorf(n, "%s: expected true or false, found %s", keyPath, quote(s))
		return
	}
	*to = s == "true"
}
