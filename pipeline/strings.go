package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// posString is a string from the file with its position.
type posString struct {
	text string
	at   *yaml.Node
}

// names reads a list of one-line strings.
func (r *reader) names(n *yaml.Node, what string) []posString {
	items, ok := r.items(n, what)
	if !ok {
		return nil
	}
	return r.lines(items, what, maxPackage)
}

// oneOrMore reads a string, or a list of 1 to limit strings. Each has at most length bytes.
func (r *reader) oneOrMore(n *yaml.Node, what string, length, most int) []posString {
	if n.Kind != yaml.SequenceNode {
		if s, ok := r.scalar(n, what, "a string or a list of strings"); ok && r.oneLine(n, what, s, length) {
			return []posString{{s, n}}
		}
		return nil
	}
	items, ok := r.items(n, what)
	switch {
	case !ok:
		return nil
	case len(items) == 0:
		r.errorf(n, "%s: must not be empty", what)
	case len(items) > most:
		r.errorf(items[most], "%s: too many entries; the limit is %d", what, most)
		return nil
	}
	return r.lines(items, what, length)
}

func (r *reader) lines(items []*yaml.Node, what string, length int) []posString {
	var all []posString
	for _, item := range items {
		if s, ok := r.line(item, what, length); ok {
			all = append(all, posString{s, item})
		}
	}
	return all
}

// textsOf returns the strings without their positions.
func textsOf(all []posString) []string {
	var assignments []string
	for _, n := range all {
		assignments = append(assignments, n.text)
	}
	return assignments
}

// keyword reads one of choices. more describes other valid forms, for the error message.
func (r *reader) keyword(n *yaml.Node, what string, assignments []string, more ...string) (string, bool) {
	expected := oneOf(append(slices.Clone(assignments), more...))
	s, ok := r.scalar(n, what, expected)
	if !ok {
		return "", false
	}
	if !slices.Contains(assignments, s) {
		r.errorf(n, "%s: %s", what, invalidChoice(s, assignments, more...))
		return "", false
	}
	return s, true
}

// invalidChoice returns a message that lists the valid choices and suggests the closest one.
func invalidChoice(s string, assignments []string, more ...string) string {
	message := fmt.Sprintf("expected %s, found %s", oneOf(append(slices.Clone(assignments), more...)), quote(s))
	if suggestion := suggest(s, assignments); suggestion != "" {
		message += fmt.Sprintf(": did you mean %q?", suggestion)
	}
	return message
}

func oneOf(assignments []string) string {
	last := len(assignments) - 1
	if last == 0 {
		return assignments[0]
	}
	return strings.Join(assignments[:last], ", ") + " or " + assignments[last]
}
