package pipeline

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// YAML reads an unquoted "! " before a value as the non-specific tag, and yaml.v3 discards that tag. This file finds
// it in the source, because `! grep x` without its "!" is the opposite check.

// bangTag replaces the tag of an unquoted scalar that follows a "!".
const bangTag = "!"

var bangPrefix = lazyregexp.New(`^(&[\w-]+\s+)?!(\s|$)`)

// cursor converts yaml.v3's positions to offsets. It only moves forward, so a whole file takes linear time.
type cursor struct {
	rest         []byte
	line, column int
}

// seek moves to the start of n. It returns false if n starts before the cursor.
func (c *cursor) seek(n *yaml.Node) bool {
	for len(c.rest) > 0 && (c.line < n.Line || c.line == n.Line && c.column < n.Column) {
		char, size := utf8.DecodeRune(c.rest)
		c.rest = c.rest[size:]
		switch {
		case char == '\r' && bytes.HasPrefix(c.rest, []byte("\n")):
		case strings.ContainsRune("\n\r\u0085\u2028\u2029", char):
			c.line, c.column = c.line+1, 1
		default:
			c.column++
		}
	}
	return c.line == n.Line && c.column == n.Column
}

func (c *cursor) atBang() bool {
	return len(c.rest) > 0 && (c.rest[0] == '!' || c.rest[0] == '&') && bangPrefix.Match(c.rest)
}

// markBangs returns the nodes that follow a "!", in file order, and sets bangTag on the unquoted scalars among them.
func markBangs(data []byte, root *yaml.Node) []*yaml.Node {
	var found []*yaml.Node
	c := cursor{rest: data, line: 1, column: 1}
	var visit func(n *yaml.Node)
	visit = func(n *yaml.Node) {
		startsAtFirstChild := len(n.Content) > 0 && n.Content[0].Line == n.Line && n.Content[0].Column == n.Column
		if !startsAtFirstChild && c.seek(n) && c.atBang() {
			found = append(found, n)
			if n.Kind == yaml.ScalarNode && n.Style == 0 && n.Tag != nullTag && n.Tag != mergeTag {
				n.Tag = bangTag
			}
		}
		for _, child := range n.Content {
			visit(child)
		}
	}
	if bytes.IndexByte(data, '!') >= 0 {
		visit(root)
	}
	return found
}

// restoreBang returns the command s with the "!" that YAML removed from it.
func (r *reader) restoreBang(n *yaml.Node, s string) string {
	if n.Tag != bangTag {
		return s
	}
	if r.restored == nil {
		r.restored = make(map[*yaml.Node]bool)
	}
	r.restored[n] = true
	return "! " + s
}

// warnBangs reports each "!" that YAML read as a tag. It must run after the commands have been read.
func (r *reader) warnBangs(nodes []*yaml.Node) {
	for _, n := range nodes {
		if r.restored[n] {
			r.warnf(n, `YAML reads an unquoted "!" as a tag; narwhal keeps it, `+
				`but other YAML tools drop it: put the value in quotes`)
		} else {
			r.warnf(n, `YAML reads this "!" as a tag and drops it; `+
				`to negate or exclude, put it inside quotes, as in "!main"`)
		}
	}
}

// warnIgnoredNegation reports a line such as `! grep x` in the middle of a script. The shell's -e option does not
// apply to a negated command, so only the last line's status counts.
func (r *reader) warnIgnoredNegation(n *yaml.Node, keyPath, script string) {
	if !strings.Contains(script, "! ") || strings.Contains(script, "<<") || strings.Contains(script, "$?") {
		return
	}
	continued, negated := false, ""
	for line := range strings.Lines(script) {
		text := strings.TrimSpace(line)
		if text == "" || text[0] == '#' {
			continue
		}
		if negated != "" {
			r.warnf(n, `%s: %s cannot fail the step, because "sh -e" ignores negated commands; append "|| exit 1"`,
				keyPath, quote(negated))
			return
		}
		continues := strings.ContainsAny(text[len(text)-1:], `\|&`)
		if strings.HasPrefix(line, "! ") && !continued && !continues &&
			!strings.Contains(text, "||") && !strings.Contains(text, "&&") {
			negated = text
		}
		continued = continues
	}
}
