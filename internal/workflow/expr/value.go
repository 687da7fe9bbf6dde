package expr

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

func (k Kind) String() string {
	return [...]string{"null", "a boolean", "a number", "a string", "a list", "a mapping"}[k]
}

// Value is an immutable JSON value. The zero value is null. An object keeps the order of its keys, and ignores their
// case.
type Value struct {
	kind   Kind
	number float64 // 1 for true
	text   string
	group  *group // its address is the identity that == compares
}

// group holds the members of an array or object.
type group struct {
	items     []Value
	keys      []string
	index     map[string]int // by folded key; nil for a small object
	exactKeys bool
	filtered  bool // the result of "*": an index applies to each item
}

// Field is a member of an object.
type Field struct {
	Key   string
	Value Value
}

// Str returns a string.
func Str(text string) Value { return Value{kind: String, text: text} }

// Num returns a number.
func Num(n float64) Value { return Value{kind: Number, number: n} }

// Boolean returns true or false.
func Boolean(b bool) Value {
	if b {
		return Value{kind: Bool, number: 1}
	}
	return Value{kind: Bool}
}

// List returns an array. The caller must not change items afterwards.
func List(items ...Value) Value { return Value{kind: Array, group: &group{items: items}} }

// Map returns an object. If a key is repeated, it keeps its first position and gets its last value.
func Map(fields ...Field) Value { return newObject(fields, false) }

// ExactMap is like Map, for an object in which the case of a key matters. The env context is one.
func ExactMap(fields ...Field) Value { return newObject(fields, true) }

// Strings returns an object of strings, sorted by key.
func Strings(m map[string]string) Value { return Map(stringFields(m)...) }

// ExactStrings is like Strings, for an object in which the case of a key matters.
func ExactStrings(m map[string]string) Value { return ExactMap(stringFields(m)...) }

func stringFields(m map[string]string) []Field {
	fields := make([]Field, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		fields = append(fields, Field{key, Str(m[key])})
	}
	return fields
}

func newObject(fields []Field, exactKeys bool) Value {
	const maxUnindexed = 16
	g := &group{exactKeys: exactKeys, keys: make([]string, 0, len(fields)), items: make([]Value, 0, len(fields))}
	if len(fields) > maxUnindexed {
		g.index = make(map[string]int, len(fields))
	}
	for _, f := range fields {
		if i := g.find(f.Key); i >= 0 {
			g.items[i] = f.Value
			continue
		}
		if g.index != nil {
			g.index[g.indexKey(f.Key)] = len(g.keys)
		}
		g.keys, g.items = append(g.keys, f.Key), append(g.items, f.Value)
	}
	return Value{kind: Object, group: g}
}

func (g *group) indexKey(key string) string {
	if g.exactKeys {
		return key
	}
	return fold(key)
}

// find returns the position of a key, or -1.
func (g *group) find(key string) int {
	switch {
	case g.index != nil:
		if i, ok := g.index[g.indexKey(key)]; ok {
			return i
		}
		return -1
	case g.exactKeys:
		return slices.Index(g.keys, key)
	}
	return slices.IndexFunc(g.keys, func(k string) bool { return k == key || compareFolded(k, key) == 0 })
}

// Kind returns the value's type.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether v is null.
func (v Value) IsNull() bool { return v.kind == Null }

// Len returns the number of members of an array or object, or 0.
func (v Value) Len() int { return len(v.Items()) }

// Items returns the items of an array, the values of an object, or nil. The caller must not change them.
func (v Value) Items() []Value {
	if v.group == nil {
		return nil
	}
	return v.group.items
}

// Fields returns the members of an object in order. Other values have none.
func (v Value) Fields() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		if v.kind != Object {
			return
		}
		for i, key := range v.group.keys {
			if !yield(key, v.group.items[i]) {
				return
			}
		}
	}
}

// Lookup returns a member of an object.
func (v Value) Lookup(key string) (member Value, ok bool) {
	if v.kind != Object {
		return Value{}, false
	}
	if i := v.group.find(key); i >= 0 {
		return v.group.items[i], true
	}
	return Value{}, false
}

// Get returns the value at a path of keys, or null.
func (v Value) Get(path ...string) Value {
	for _, key := range path {
		v, _ = v.Lookup(key)
	}
	return v
}

// With returns a copy of an object with one member set. Any other value counts as an empty object.
func (v Value) With(key string, member Value) Value { return v.Merge(ExactMap(Field{key, member})) }

// Merge returns a copy of an object with the members of another one set. Any other value counts as an empty object.
func (v Value) Merge(other Value) Value {
	fields := make([]Field, 0, v.Len()+other.Len())
	for _, object := range []Value{v, other} {
		for key, member := range object.Fields() {
			fields = append(fields, Field{key, member})
		}
	}
	return newObject(fields, v.kind == Object && v.group.exactKeys)
}

func fold(text string) string { return strings.Map(foldRune, text) }
