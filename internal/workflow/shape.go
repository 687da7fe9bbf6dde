package workflow

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// shape describes the values that are valid at a place in a file.
type shape struct {
	// names allows expressions in the value and in everything below it that has no names of its own.
	names *expr.Names

	text, boolean, number bool     // the valid scalars; any scalar converts to text
	nonEmpty              bool     // for text
	choices               []string // the only valid texts
	condition             bool     // the text is an expression, with or without ${{ }}

	items *shape // of a list

	keys     keys     // of a mapping
	required []string // among keys
	others   *shape   // of the values of all other keys
	// exactKeys keeps keys apart that differ only in case. They are duplicates otherwise.
	exactKeys bool
	// anyCase also finds keys that are written in another case.
	anyCase bool
	// warnOnly accepts an unknown key or choice with a warning, because GitHub ignores it.
	warnOnly bool
	// variant returns the shape of a mapping that has several forms.
	variant func(has func(key string) bool) *shape
	// forgejo replaces the shape in a workflow of Forgejo or Gitea.
	forgejo *shape

	any     bool // every value is valid, and keeps its type
	label   bool // a scalar is taken as it is, and any other value is not read
	ignored bool // the value is not read
}

type keys map[string]*shape

var (
	text     = &shape{text: true}
	name     = &shape{text: true, nonEmpty: true}
	boolean  = &shape{boolean: true}
	number   = &shape{number: true}
	scalar   = &shape{text: true, boolean: true, number: true}
	anything = &shape{any: true}
	ignored  = &shape{ignored: true}
	names    = name.orList()
)

func oneOf(choices ...string) *shape { return &shape{text: true, choices: choices} }

func listOf(item *shape) *shape { return &shape{items: item} }

func mapOf(value *shape) *shape { return &shape{others: value} }

func mapping(k keys, required ...string) *shape { return &shape{keys: k, required: required} }

func condition(names *expr.Names) *shape {
	withStatus := *names
	withStatus.Status = true
	return &shape{text: true, condition: true, names: &withStatus}
}

// with returns the shape with expressions allowed.
func (s shape) with(names *expr.Names) *shape {
	s.names = names
	return &s
}

// inForgejo returns the shape with its replacement for the workflows of Forgejo and Gitea.
func (s shape) inForgejo(other *shape) *shape {
	s.forgejo = other
	return &s
}

// orList also allows a list of such values.
func (s *shape) orList() *shape {
	both := *s
	both.items = s
	return &both
}

// or also allows a scalar of another shape.
func (s shape) or(short *shape) *shape {
	s.text, s.nonEmpty, s.choices = short.text, short.nonEmpty, short.choices
	return &s
}

func (k keys) plus(more keys) keys {
	all := maps.Clone(k)
	maps.Copy(all, more)
	return all
}

// member returns the shape of a key's value, or nil if the key is unknown.
func (s *shape) member(key string) *shape {
	if s.anyCase {
		for known, member := range s.keys {
			if strings.EqualFold(known, key) {
				return member
			}
		}
	}
	return cmp.Or(s.keys[key], s.others)
}

func (s *shape) isMapping() bool { return s.keys != nil || s.others != nil || s.variant != nil }

// form returns the shape of a particular mapping.
func (s *shape) form(y *yaml.Node) *shape {
	if s.variant == nil {
		return s
	}
	return s.variant(func(key string) bool {
		for pair := range slices.Chunk(y.Content, 2) {
			if resolve(pair[0]).Value == key {
				return true
			}
		}
		return false
	})
}

// expected describes the valid values for a message.
func (s *shape) expected() string {
	var forms []string
	add := func(valid bool, form string) {
		if valid {
			forms = append(forms, form)
		}
	}
	add(s.choices != nil, "one of "+strings.Join(s.choices, ", "))
	add(s.text && s.choices == nil, "a string")
	add(s.boolean, "true or false")
	add(s.number, "a number")
	add(s.items != nil, "a list")
	add(s.isMapping(), "a mapping")
	return strings.Join(forms, " or ")
}
