package draft

import (
	"strconv"
	"strings"
	"unicode"
)

// node is a YAML value. The writer does not use yaml.v3's encoder, which cannot separate jobs with blank lines,
// escapes emoji, and misplaces comments.
type node struct {
	kind     kind
	text     string // a scalar's value
	children []node
	key      string   // set in the children of a map
	comments []string // written before the node's line
	spaced   bool     // a blank line precedes the node
	block    bool     // never in flow style
}

type kind int

const (
	absent     kind = iota // the node is not written
	stringKind             // quoted if YAML would read it as anything else
	rawKind                // a number or boolean
	listKind
	mapKind
	commentKind // only the comments are written
)

const maxFlowWidth = 100

// lines returns the children of a list or map in block style.
func (n node) lines() []string {
	var all []string
	for _, c := range n.children {
		if c.spaced && len(all) > 0 {
			all = append(all, "")
		}
		for _, comment := range c.comments {
			all = append(all, strings.TrimRight("# "+oneLine(comment), " "))
		}
		switch {
		case c.kind == commentKind:
		case n.kind == listKind:
			all = append(all, c.entry("-", true)...)
		default:
			all = append(all, c.entry(quoteScalar(c.key, true)+":", false)...)
		}
	}
	return all
}

// entry returns the lines of n after a prefix, which is a key or the dash of a list item.
func (n node) entry(prefix string, item bool) []string {
	if n.kind == stringKind {
		header, body, ok := literalBlock(n.text)
		if !ok {
			return []string{prefix + " " + quoteScalar(n.text, false)}
		}
		return append([]string{prefix + " " + header}, indent(body)...)
	}
	if flow, ok := n.flow(); ok && (len(prefix)+len(flow) <= maxFlowWidth || len(n.children) == 0) {
		return []string{prefix + " " + flow}
	}
	body := n.lines()
	if item && !strings.HasPrefix(body[0], "#") {
		return append([]string{prefix + " " + body[0]}, indent(body[1:])...)
	}
	return append([]string{prefix}, indent(body)...)
}

// flow returns n on one line, or false if it needs block style.
func (n node) flow() (string, bool) {
	switch n.kind {
	case stringKind:
		return quoteScalar(n.text, true), !strings.Contains(n.text, "\n")
	case rawKind:
		return n.text, true
	}
	var parts []string
	for _, c := range n.children {
		part, ok := c.flow()
		if !ok || n.block || len(c.comments) > 0 {
			return "", false
		}
		if n.kind == mapKind {
			part = quoteScalar(c.key, true) + ": " + part
		}
		parts = append(parts, part)
	}
	if n.kind == mapKind {
		return "{" + strings.Join(parts, ", ") + "}", true
	}
	return "[" + strings.Join(parts, ", ") + "]", true
}

func indent(lines []string) []string {
	indented := make([]string, len(lines))
	for i, line := range lines {
		if line != "" {
			indented[i] = "  " + line
		}
	}
	return indented
}

// literalBlock returns s as a block scalar, or false if s has one line or a block would not preserve it.
func literalBlock(s string) (header string, body []string, ok bool) {
	text, newline := strings.CutSuffix(s, "\n")
	unprintable := func(c rune) bool { return c != '\n' && c != '\t' && !unicode.IsPrint(c) }
	if !strings.Contains(s, "\n") || text == "" || strings.ContainsAny(text[:1], " \t\n") ||
		strings.HasSuffix(text, "\n") || strings.ContainsFunc(text, unprintable) {
		return "", nil, false
	}
	if newline {
		return "|", strings.Split(text, "\n"), true
	}
	return "|-", strings.Split(text, "\n"), true
}

// quoteScalar returns s as a YAML string on one line.
func quoteScalar(s string, inFlow bool) string {
	switch {
	case strings.ContainsFunc(s, func(c rune) bool { return !unicode.IsPrint(c) }):
		return strconv.Quote(s) // YAML has all of Go's escapes
	case isPlain(s, inFlow):
		return s
	case strings.ContainsAny(s, `"\`):
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return `"` + s + `"`
}

// isPlain reports whether every YAML parser reads s without quotes as the same string.
func isPlain(s string, inFlow bool) bool {
	switch strings.ToLower(s) {
	case "", "null", "true", "false", "yes", "no", "on", "off", "y", "n", ".inf", ".nan":
		return false
	}
	first := rune(s[0])
	mayBeNumber := unicode.IsDigit(first) || first == '.' && len(s) > 1 && (unicode.IsDigit(rune(s[1])) || s[1] == '.')
	if mayBeNumber && !strings.ContainsAny(s, "hms/") || !isAlnum(first) && !strings.ContainsRune("./_$", first) {
		return false
	}
	if inFlow && strings.ContainsAny(s, ",[]{}:?") {
		return false
	}
	return !strings.Contains(s, ": ") && !strings.Contains(s, " #") && !strings.ContainsAny(s[len(s)-1:], ": ")
}

func str(s string) node {
	if s == "" {
		return node{}
	}
	return node{kind: stringKind, text: strings.ToValidUTF8(s, "\uFFFD")}
}

// orEmpty returns n, or the empty string if n is absent.
func (n node) orEmpty() node {
	if n.kind == absent {
		n.kind = stringKind
	}
	return n
}

func number(n int) node {
	if n == 0 {
		return node{}
	}
	return node{kind: rawKind, text: strconv.Itoa(n)}
}

func flag(set bool) node {
	if !set {
		return node{}
	}
	return node{kind: rawKind, text: "true"}
}

// as returns n as the value of a key.
func (n node) as(key string) node {
	n.key = strings.ToValidUTF8(key, "\uFFFD")
	return n
}

func (n node) inBlock() node {
	n.block = true
	return n
}

// mapOf returns a map of the entries that are not absent. It is absent itself if there are none.
func mapOf(entries ...node) node {
	var m node
	for _, e := range entries {
		if e.kind != absent {
			m.kind, m.children = mapKind, append(m.children, e)
		}
	}
	return m
}

// listOf returns a list with a node for each item. It is absent if there are no items.
func listOf[T any](items []T, encode func(T) node) node {
	var l node
	for _, item := range items {
		l.kind, l.children = listKind, append(l.children, encode(item).orEmpty())
	}
	return l
}

// single returns the only item of a list, or else the list.
func (n node) single() node {
	if len(n.children) == 1 {
		return n.children[0]
	}
	return n
}
