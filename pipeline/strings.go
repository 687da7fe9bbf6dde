package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// posString is a string from the file with its position.
type posString struct {
	text string
	at   *yaml.Node
}

// names reads a list of one-line strings.
func (r *reader) names(n *yaml.Node, keyPath string) []posString {
	items, ok := r.items(n, keyPath)
	if !ok {
		return nil
	}
	return r.lines(items, keyPath, maxPackage)
}

// oneOrMore reads a string, or a list of 1 to limit strings. Each has at most length bytes.
func (r *reader) oneOrMore(n *yaml.Node, keyPath string, length, limit int) []posString {
	if n.Kind != yaml.SequenceNode {
		if s, ok := r.scalar(n, keyPath, "a string or a list of strings"); ok && r.oneLine(n, keyPath, s, length) {
			return []posString{{s, n}}
		}
		return nil
	}
	items, ok := r.items(n, keyPath)
	switch {
	case !ok:
		return nil
	case len(items) == 0:
		r.errorf(n, "%s: must not be empty", keyPath)
	case len(items) > limit:
		r.errorf(items[limit], "%s: too many entries; the limit is %d", keyPath, limit)
		return nil
	}
	return r.lines(items, keyPath, length)
}

func (r *reader) lines(items []*yaml.Node, keyPath string, length int) []posString {
	var all []posString
	for _, item := range items {
		if s, ok := r.line(item, keyPath, length); ok {
			all = append(all, posString{s, item})
		}
	}
	return all
}

// textsOf returns the strings without their positions.
func textsOf(all []posString) []string {
	var result []string
	for _, s := range all {
		result = append(result, s.text)
	}
	return result
}

// keyword reads one of choices. more describes other valid forms, for the error message.
func (r *reader) keyword(n *yaml.Node, keyPath string, choices []string, more ...string) (string, bool) {
	expected := oneOf(append(slices.Clone(choices), more...))
	s, ok := r.scalar(n, keyPath, expected)
	if !ok {
		return "", false
	}
	if !slices.Contains(choices, s) {
		r.errorf(n, "%s: %s", keyPath, invalidChoice(s, choices, more...))
		return "", false
	}
	return s, true
}

// invalidChoice returns a message that lists the valid choices and suggests the closest one.
func invalidChoice(s string, choices []string, more ...string) string {
	message := fmt.Sprintf("expected %s, found %s", oneOf(append(slices.Clone(choices), more...)), quote(s))
	if suggestion := suggest(s, choices); suggestion != "" {
		message += fmt.Sprintf(": did you mean %q?", suggestion)
	}
	return message
}

func oneOf(choices []string) string {
	last := len(choices) - 1
	if last == 0 {
		return choices[0]
	}
	return strings.Join(choices[:last], ", ") + " or " + choices[last]
}
