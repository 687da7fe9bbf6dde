package source

import (
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// Kind is the type of a Node.
type Kind int

// The kinds of nodes.
const (
	Null Kind = iota
	Scalar
	List
	Map
)

// Node is a YAML value. The methods accept a nil Node, which stands for a missing key.
type Node struct {
	Kind     Kind
	Pos      draft.Pos
	Key      string    // set if the node is a value in a map
	KeyPos   draft.Pos // the position of Key
	Value    string    // a scalar, as written
	Quoted   bool      // the scalar is a string, whatever it looks like
	Block    bool      // the scalar starts on the line after Pos
	Anchored bool      // the node, or one in it, defines an anchor
	Tag      string    // a custom tag, such as !reference
	Items    []*Node   // the items of a list, or the values of a map
}

// IsNull reports whether n is missing or has no value.
func (n *Node) IsNull() bool { return n == nil || n.Kind == Null }

// Is reports whether n exists and has a kind.
func (n *Node) Is(kind Kind) bool { return n != nil && n.Kind == kind }

// At returns the position of n's key, or of n if it has none.
func (n *Node) At() draft.Pos {
	switch {
	case n == nil:
		return draft.Pos{}
	case n.KeyPos.Line > 0:
		return n.KeyPos
	}
	return n.Pos
}

// Get returns the value of a key, or nil if n is not a map or lacks the key.
func (n *Node) Get(key string) *Node {
	if !n.Is(Map) {
		return nil
	}
	if i := slices.IndexFunc(n.Items, func(item *Node) bool { return item.Key == key }); i >= 0 {
		return n.Items[i]
	}
	return nil
}

// List returns the items of a list. Any other value counts as a list of one item, and null as an empty list.
func (n *Node) List() []*Node {
	switch {
	case n.IsNull():
		return nil
	case n.Kind == List:
		return n.Items
	}
	return []*Node{n}
}

// Flat is like List, but replaces each list in the list with its items.
func (n *Node) Flat() []*Node {
	if !n.Is(List) {
		return n.List()
	}
	var items []*Node
	for _, item := range n.Items {
		items = append(items, item.Flat()...)
	}
	return items
}

// Text returns a scalar, or "" for any other node.
func (n *Node) Text() string {
	if n == nil {
		return ""
	}
	return n.Value
}

// Reader reads nodes of an expected type. If a node has another type, it records a problem and returns the zero value.
type Reader struct{ *draft.Report }

// Invalid records that n is not what the format expects.
func (r Reader) Invalid(n *Node, expected string) {
	subject := "this value"
	if n.Key != "" {
		subject = draft.Quote(n.Key)
	}
	r.Problem(n.At(), subject+" is not "+expected, "correct it and import again")
}

// String returns a scalar.
func (r Reader) String(n *Node) string {
	if !n.IsNull() && (n.Kind != Scalar || n.Tag != "") {
		r.Invalid(n, "a string")
	}
	return n.Text()
}

// Strings returns a scalar or a list of scalars.
func (r Reader) Strings(n *Node) []string {
	var all []string
	for _, item := range n.List() {
		if s := r.String(item); item.Is(Scalar) {
			all = append(all, s)
		}
	}
	return all
}

// Bool returns a boolean of YAML 1.1.
func (r Reader) Bool(n *Node) bool {
	switch strings.ToLower(r.String(n)) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off", "":
	default:
		r.Invalid(n, "true or false")
	}
	return false
}

// Int returns a number that is not negative.
func (r Reader) Int(n *Node) int {
	if n.IsNull() {
		return 0
	}
	number, err := strconv.ParseUint(n.Value, 10, 31)
	if err != nil {
		r.Invalid(n, "a whole number")
		return 0
	}
	return int(number)
}

// Entries returns the values of a map.
func (r Reader) Entries(n *Node) []*Node {
	if n.Is(Map) {
		return n.Items
	}
	if !n.IsNull() {
		r.Invalid(n, "a map")
	}
	return nil
}

// Fields tracks which keys of a map have been read. Call Close after the last one.
type Fields struct {
	reader Reader
	unread []*Node
}

// Fields starts to read a map.
func (r Reader) Fields(n *Node) *Fields { return &Fields{r, slices.Clone(r.Entries(n))} }

// Take marks the first of keys that exists as read, and returns its value or nil.
func (f *Fields) Take(keys ...string) *Node {
	for _, key := range keys {
		if i := slices.IndexFunc(f.unread, func(n *Node) bool { return n.Key == key }); i >= 0 {
			n := f.unread[i]
			f.unread = slices.Delete(f.unread, i, i+1)
			return n
		}
	}
	return nil
}

// Rest marks all remaining keys as read, and returns their values.
func (f *Fields) Rest() []*Node {
	rest := f.unread
	f.unread = nil
	return rest
}

// Ignore records a note for each of keys that exists. reason says why the key has no effect on the result.
func (f *Fields) Ignore(reason string, keys ...string) {
	for _, key := range keys {
		if n := f.Take(key); n != nil {
			f.reader.Note(n.At(), draft.Quote(key)+" is left out: "+reason)
		}
	}
}

// Reject records a problem for each of keys that has a value.
func (f *Fields) Reject(fix string, keys ...string) {
	for _, key := range keys {
		if n := f.Take(key); !n.IsNull() {
			f.reader.Problem(n.At(), draft.Quote(key)+" has no equivalent in narwhal", fix)
		}
	}
}

// Close records a problem for each key that was not read.
func (f *Fields) Close() {
	for _, n := range f.Rest() {
		f.reader.Unknown(n)
	}
}

// Unknown records a problem for a key that the converter does not know.
func (r Reader) Unknown(n *Node) {
	r.Problem(n.At(), "the key "+draft.Quote(n.Key)+" is unknown or not supported here",
		"check its spelling and indentation, or convert it by hand")
}

// Mentions reports whether any scalar in n contains s.
func (n *Node) Mentions(s string) bool { return n.Count(s) > 0 }

// Count returns the number of times that the scalars in n contain s.
func (n *Node) Count(s string) int {
	if n == nil {
		return 0
	}
	count := strings.Count(n.Value, s)
	for _, item := range n.Items {
		count += item.Count(s)
	}
	return count
}

// PosAt returns the position of the byte at an offset in a scalar.
func (n *Node) PosAt(offset int) draft.Pos {
	pos := n.Pos
	if n.Block {
		pos.Line += 1 + strings.Count(n.Value[:min(offset, len(n.Value))], "\n")
	}
	return pos
}
