// Package yamldoc parses a YAML file from an untrusted source into a tree of nodes, and explains syntax errors.
//
// Invariant: a tree is safe to walk. No alias refers to itself, and with aliases expanded the tree stays within
// MaxNodes, MaxExpanded and MaxDepth.
//
// Start reading at Read.
package yamldoc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// The limits of a file. All but MaxSize apply after expanding aliases.
const (
	MaxSize     = 1 << 20 // bytes
	MaxNodes    = 100_000
	MaxExpanded = 4 * MaxSize // bytes of text
	MaxDepth    = 64
)

// Error is a mistake in a file. Line and Column count from 1; Column counts characters.
type Error struct {
	Line, Column int
	Message      string
}

// Read returns the root of the single YAML document in data, and its expanded size. It adds the size of each anchored
// node to anchors. required names the keys that the error for an empty file asks for.
//
// yaml.v3 keeps aliases as pointers in a Node tree, so the cost of decoding is bounded by the file's size (at worst
// about 130 MB of short-lived memory for 1 MiB). Decoding into Go values would expand the aliases, so this package
// never does that.
func Read(data []byte, anchors map[*yaml.Node]Size, required string) (*yaml.Node, Size, *Error) {
	if e := checkBytes(data); e != nil {
		return nil, Size{}, e
	}
	root, e := decodeOne(data, required)
	if e != nil {
		return nil, Size{}, e
	}
	s := sizer{done: anchors, open: map[*yaml.Node]bool{}}
	size := s.measure(root, 1)
	return root, size, s.err
}

// checkBytes rejects oversized files, and reports the position of characters that the YAML parser would reject
// without a position.
func checkBytes(data []byte) *Error {
	if len(data) > MaxSize {
		return &Error{Line: 1, Column: 1, Message: fmt.Sprintf(
			"the file is %d bytes; the limit is %d (1 MiB)", len(data), MaxSize)}
	}
	line, column := 1, 1
	for i := 0; i < len(data); {
		c, size := utf8.DecodeRune(data[i:])
		message := ""
		switch {
		case c == utf8.RuneError && size == 1:
			message = "the file is not valid UTF-8; save it as UTF-8"
		case c == 0:
			message = "the file contains a NUL byte; save it as UTF-8 text"
		case c < ' ' && c != '\t' && c != '\n' && c != '\r', c == 0x7f, c > 0x7f && c < 0xa0 && c != 0x85,
			c == 0xfeff && i > 0, c == 0xfffe, c == 0xffff:
			message = fmt.Sprintf("control character %U is not allowed; remove it", c)
		}
		if message != "" {
			return &Error{Line: line, Column: column, Message: message}
		}
		column++
		if c == '\n' {
			line, column = line+1, 1
		}
		i += size
	}
	return nil
}

func decodeOne(data []byte, required string) (*yaml.Node, *Error) {
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var doc yaml.Node
	err := decode(dec, &doc)
	switch {
	case errors.Is(err, io.EOF):
		return nil, &Error{Line: 1, Column: 1, Message: "the file is empty; add " + required}
	case err != nil:
		return nil, syntaxError(data, err)
	}
	var second yaml.Node
	err = decode(dec, &second)
	switch {
	case err == nil:
		return nil, &Error{Line: second.Line, Column: second.Column,
			Message: `a second YAML document starts here; only one is allowed, so remove the "---"`}
	case !errors.Is(err, io.EOF):
		return nil, syntaxError(data, err)
	}
	root := doc.Content[0]
	if root.Kind == yaml.ScalarNode && root.Tag == "!!null" {
		return nil, &Error{Line: root.Line, Column: root.Column, Message: "the file is empty; add " + required}
	}
	return root, nil
}

// decode converts a panic in the YAML parser into an error. The parser has had such bugs, and a file must
// never crash a node.
func decode(dec *yaml.Decoder, n *yaml.Node) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("yaml: %v", p)
		}
	}()
	return dec.Decode(n)
}

// syntaxError adds a position and a hint to a parser error. The parser reports at most a line number, and for some
// errors no position at all.
func syntaxError(data []byte, err error) *Error {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	line := 1
	if rest, ok := strings.CutPrefix(message, "line "); ok {
		if number, after, ok := strings.Cut(rest, ": "); ok {
			if n, err := strconv.Atoi(number); err == nil {
				line, message = n, after
				if parserMessages[message] {
					line++
				}
			}
		}
	}
	if rest, ok := strings.CutPrefix(message, "unknown anchor '"); ok {
		anchor := strings.TrimSuffix(rest, "' referenced")
		at := max(bytes.Index(data, []byte("*"+anchor)), 0)
		before := data[:at]
		start := bytes.LastIndexByte(before, '\n') + 1
		return &Error{Line: bytes.Count(before, []byte("\n")) + 1, Column: utf8.RuneCount(before[start:]) + 1,
			Message: fmt.Sprintf("undefined alias *%s; define the anchor &%s before it", anchor, anchor)}
	}
	if e := pasteError(data, line); e != nil {
		return e
	}
	if hint := syntaxHints[message]; hint != "" {
		message += ": " + hint
	}
	return &Error{Line: line, Column: firstColumn(data, line), Message: "invalid YAML: " + message}
}

// pasted matches a Markdown fence, or a no-break space where YAML needs a space.
var pasted = lazyregexp.New("^```|^[ ]*(?:-|[\\w-]+:)?\u00a0")

// pasteError explains a syntax error that comes from copying a web page or a chat message. line is the line that the
// parser reported; the cause is on that line or on the previous line.
func pasteError(data []byte, line int) *Error {
	n := 0
	for text := range bytes.Lines(data) {
		if n++; n < line-1 || n > line {
			continue
		}
		switch match := pasted.Find(text); {
		case string(match) == "```":
			return &Error{Line: n, Column: 1, Message: "invalid YAML: remove the Markdown code fence"}
		case match != nil:
			return &Error{Line: n, Column: utf8.RuneCount(match),
				Message: "invalid YAML: this is a no-break space (U+00A0); replace it with a space"}
		}
	}
	return nil
}

// parserMessages are the errors for which yaml.v3 counts lines from 0. The other errors come from its scanner, which
// counts from 1.
var parserMessages = map[string]bool{
	"did not find expected key":              true,
	"did not find expected '-' indicator":    true,
	"did not find expected ',' or ']'":       true,
	"did not find expected ',' or '}'":       true,
	"did not find expected node content":     true,
	"did not find expected <document start>": true,
}

var syntaxHints = map[string]string{
	"found character that cannot start any token": "indent with spaces, not tabs, and quote values that start with @, ` or %",
	"did not find expected key":                   "check for wrong indentation or a missing quote here or below",
	"did not find expected '-' indicator":         "check for wrong indentation here or below",
	"did not find expected node content":          "check for an extra or missing bracket or comma",
	"mapping values are not allowed in this context": "quote values that contain \": \", " +
		"and put each key on its own line",
	"found unexpected end of stream": "a closing quote is missing",
}

// firstColumn returns the column of the first character in a line that is not a space.
func firstColumn(data []byte, line int) int {
	for range line - 1 {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	text, _, _ := bytes.Cut(data, []byte("\n"))
	return len(text) - len(bytes.TrimLeft(text, " ")) + 1
}

// Size is the size of a node with all its aliases expanded.
type Size struct{ Nodes, Bytes, Depth int }

// Measure returns the size of a node in a tree that Read has returned with these anchors.
func Measure(n *yaml.Node, anchors map[*yaml.Node]Size) Size {
	s := sizer{done: anchors, open: map[*yaml.Node]bool{}}
	return s.measure(n, 1)
}

// sizer computes Sizes. It measures each anchor once, so its work is linear in the size of the file.
type sizer struct {
	done map[*yaml.Node]Size // sizes of anchored nodes
	open map[*yaml.Node]bool // anchored nodes that are being measured
	err  *Error              // the first exceeded limit, which stops the walk
}

func (s *sizer) measure(n *yaml.Node, level int) Size {
	if n.Kind == yaml.AliasNode {
		if s.open[n.Alias] {
			s.fail(n, fmt.Sprintf("alias *%s is used inside its own anchor &%s", n.Value, n.Value))
		}
		return s.done[n.Alias] // an anchor always precedes its aliases
	}
	if level > MaxDepth {
		s.fail(n, fmt.Sprintf("values are nested more than %d levels deep", MaxDepth))
		return Size{}
	}
	if n.Anchor != "" {
		s.open[n] = true
	}
	sum := Size{Nodes: 1, Bytes: len(n.Value), Depth: 1}
	for _, child := range n.Content {
		c := s.measure(child, level+1)
		sum.Nodes += c.Nodes
		sum.Bytes += c.Bytes
		sum.Depth = max(sum.Depth, c.Depth+1)
		switch {
		case sum.Nodes > MaxNodes:
			s.fail(child, fmt.Sprintf("the file has more than %d values after expanding aliases", MaxNodes))
		case sum.Bytes > MaxExpanded:
			s.fail(child, fmt.Sprintf("the file is larger than %d MiB after expanding aliases", MaxExpanded>>20))
		case sum.Depth > MaxDepth:
			s.fail(child, fmt.Sprintf("values are nested more than %d levels deep", MaxDepth))
		}
		if s.err != nil {
			return sum
		}
	}
	if n.Anchor != "" {
		delete(s.open, n)
		s.done[n] = sum
	}
	return sum
}

func (s *sizer) fail(n *yaml.Node, message string) {
	if s.err == nil {
		s.err = &Error{Line: n.Line, Column: n.Column, Message: message}
	}
}
