package dockerinputs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// inputs is the evaluated "with" of a step.
type inputs struct{ expr.Value }

func (in inputs) text(name string) string { return strings.TrimSpace(in.Get(name).String()) }

func (in inputs) flag(name string) (bool, error) {
	switch value := strings.ToLower(in.text(name)); value {
	case "", "false", "true":
		return value == "true", nil
	}
	return false, fmt.Errorf("the input %q must be true or false", name)
}

// entry matches an entry of a list: text in double quotes, which may span lines and has "" for a quote, or else a line.
var entry = lazyregexp.New(`(?m)^[ \t]*(?:"((?:[^"]|"")*)"[ \t\r]*$|(.+))`)

// lines returns the entries of a list whose values may contain commas.
func (in inputs) lines(name string) (list []string) {
	for _, m := range entry.FindAllStringSubmatch(in.text(name), -1) {
		if value := strings.ReplaceAll(m[1], `""`, `"`) + strings.TrimSpace(m[2]); value != "" {
			list = append(list, value)
		}
	}
	return list
}

// items returns the distinct entries of a list that commas also separate.
func (in inputs) items(name string) (list []string) {
	for _, line := range in.lines(name) {
		for item := range strings.SplitSeq(line, ",") {
			if item = strings.TrimSpace(item); item != "" && !slices.Contains(list, item) {
				list = append(list, item)
			}
		}
	}
	return list
}

// without returns an EngineError if one of the inputs has a value.
func (in inputs) without(names ...string) error {
	for _, name := range names {
		if in.text(name) != "" {
			return EngineError{Input: name}
		}
	}
	return nil
}

// onlyIf returns an EngineError unless the input is empty or has one of the values.
func (in inputs) onlyIf(name string, values ...string) error {
	if value := in.text(name); value != "" && !slices.Contains(values, strings.ToLower(value)) {
		return EngineError{name, fmt.Sprintf("%.60q", value)}
	}
	return nil
}

// fields splits an entry such as type=image,"name=a,b" into its values by key.
func fields(text string) map[string]string {
	values, quoted := make(map[string]string), false
	for _, field := range strings.FieldsFunc(text, func(c rune) bool {
		quoted = quoted != (c == '"')
		return c == ',' && !quoted
	}) {
		key, value, _ := strings.Cut(strings.ReplaceAll(field, `"`, ""), "=")
		values[strings.ToLower(strings.TrimSpace(key))] = value
	}
	return values
}
