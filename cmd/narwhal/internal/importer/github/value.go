package github

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// A reference with one of these prefixes is valid only in shell code. step.parameter replaces it.
const (
	secretPrefix = "secret:" // followed by the name of a secret
	shellPrefix  = "shell:"  // followed by the inside of a shell's ${…}
)

func ref(name string) draft.Text { return draft.Ref(name) }

// shellVariable refers to a variable that may be unset.
func shellVariable(name string) draft.Text { return ref(shellPrefix + name + ":-") }

// planned reports whether narwhal knows the value of t before the job starts.
func planned(t draft.Text) bool {
	return !slices.ContainsFunc(t.Refs(), func(name string) bool {
		return strings.HasPrefix(name, secretPrefix) || strings.HasPrefix(name, shellPrefix)
	})
}

// pieces splits t into literal texts, at even indexes, and the names of the references between them.
func pieces(t draft.Text) []string {
	var all []string
	rest := string(t)
	for _, name := range t.Refs() {
		before, after, _ := strings.Cut(rest, string(ref(name)))
		all, rest = append(all, before, name), after
	}
	return append(all, rest)
}

func join(parts []draft.Text, separator draft.Text) draft.Text {
	var b strings.Builder
	for i, part := range parts {
		if i > 0 {
			b.WriteString(string(separator))
		}
		b.WriteString(string(part))
	}
	return draft.Text(b.String())
}

// fields splits t at the separators, and returns the trimmed parts that are not empty.
func fields(t draft.Text, separators string) []draft.Text {
	var all []draft.Text
	for part := range strings.FieldsFuncSeq(string(t),
		func(c rune) bool { return strings.ContainsRune(separators, c) }) {
		if part = strings.TrimSpace(part); part != "" {
			all = append(all, draft.Text(part))
		}
	}
	return all
}

// choose returns yes if the condition is true, and otherwise no.
func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

type kind int

const (
	nullKind kind = iota
	boolKind
	numberKind
	stringKind
	arrayKind
	objectKind
)

// value is a value of GitHub's expression language. Only the text of a string can have references.
type value struct {
	kind  kind
	text  draft.Text // the value as it appears in a string
	items []value
	keys  []string // of an object, in lower case; one for each item
}

func stringOf(t draft.Text) value { return value{kind: stringKind, text: t} }

func boolOf(b bool) value { return value{kind: boolKind, text: draft.Text(strconv.FormatBool(b))} }

func numberOf(f float64) value {
	return value{kind: numberKind, text: draft.Text(strconv.FormatFloat(f, 'f', -1, 64))}
}

// valueOf converts YAML or JSON. A number keeps its text, so that the version 3.10 does not become 3.1.
func valueOf(n *source.Node) value {
	switch {
	case n.IsNull():
		return value{}
	case n.Kind != source.Scalar:
		v := value{kind: arrayKind, text: "Array"}
		for _, item := range n.Items {
			v.items = append(v.items, valueOf(item))
			if n.Kind == source.Map {
				v.keys = append(v.keys, strings.ToLower(item.Key))
			}
		}
		if n.Kind == source.Map {
			v.kind, v.text = objectKind, "Object"
		}
		return v
	case n.Quoted:
	case strings.EqualFold(n.Value, "true"), strings.EqualFold(n.Value, "false"):
		return boolOf(strings.EqualFold(n.Value, "true"))
	case json.Valid([]byte(n.Value)) && !math.IsNaN(stringOf(draft.Lit(n.Value)).number()):
		return value{kind: numberKind, text: draft.Lit(n.Value)}
	}
	return stringOf(draft.Lit(n.Value))
}

func (v value) known() bool {
	_, ok := v.text.Literal()
	return ok
}

// get returns a property of an object or an item of an array, or null.
func (v value) get(key string) value {
	i := slices.Index(v.keys, strings.ToLower(key))
	if n, err := strconv.Atoi(key); err == nil && v.kind == arrayKind {
		i = n
	}
	if i < 0 || i >= len(v.items) {
		return value{}
	}
	return v.items[i]
}

// with returns a copy of an object in which a property is set.
func (v value) with(key string, item value) value {
	v.kind, v.text, v.items = objectKind, "Object", slices.Clone(v.items)
	if i := slices.Index(v.keys, key); i >= 0 {
		v.items[i] = item
		return v
	}
	v.keys, v.items = append(slices.Clip(v.keys), key), append(v.items, item)
	return v
}

// number converts a known value as GitHub does for a comparison.
func (v value) number() float64 {
	text := strings.TrimSpace(string(v.text))
	switch {
	case text == "", v.kind == boolKind && text == "false":
		return 0
	case v.kind == boolKind:
		return 1
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil {
		return f
	}
	return math.NaN()
}

// truthy converts a known value to a boolean.
func (v value) truthy() bool {
	if v.kind == boolKind || v.kind == numberKind {
		return v.number() != 0
	}
	return v.text != ""
}

// compare orders two known values. ok is false if they are not comparable.
func (v value) compare(other value) (order int, ok bool) {
	if v.kind == stringKind && other.kind == stringKind {
		return strings.Compare(strings.ToUpper(string(v.text)), strings.ToUpper(string(other.text))), true
	}
	switch a, b := v.number(), other.number(); {
	case a < b:
		return -1, true
	case a > b:
		return 1, true
	default:
		return 0, a == b
	}
}

// choice is the value of an expression in the builds that match a term.
type choice struct {
	term
	value
}

// choices lists the values of an expression. Each build in the expression's scope matches exactly one of them.
type choices []choice

// only returns the value v for the builds in t.
func only(t term, v value) choices {
	if t.empty() {
		return nil
	}
	return choices{{t, v}}
}

// always returns the value v for all builds.
func always(v value) choices { return only(term{events: anyEvent, statuses: anyStatus}, v) }

// single returns the text if it is the same in all builds.
func (all choices) single() (draft.Text, bool) {
	if len(all) == 0 {
		return "", true
	}
	return all[0].text, !slices.ContainsFunc(all, func(c choice) bool { return c.text != all[0].text })
}

// literal returns the text if it is the same in all builds and has no references.
func (all choices) literal() (string, bool) {
	t, same := all.single()
	s, known := t.Literal()
	return s, same && known
}

// byText returns the distinct texts, and for each the builds in which it applies.
func (all choices) byText() (texts []draft.Text, conditions []condition) {
	for _, c := range all {
		i := slices.Index(texts, c.text)
		if i < 0 {
			i, texts, conditions = len(texts), append(texts, c.text), append(conditions, nil)
		}
		conditions[i] = conditions[i].or(c.term)
	}
	return texts, conditions
}
