// Package ansi renders log lines as HTML, including their ANSI colours.
package ansi

import (
	"html"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	terminal "github.com/buildkite/terminal-to-html/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Colours renders consecutive log lines as HTML. As in a terminal, a colour continues on the following lines until
// it is reset. Styles set before the first line passed in are unknown.
//
// Only the colour and erase-line escape sequences are supported. All others are removed, including links and images,
// with which a log could send its reader to another site, and cursor movements that overwrite other lines.
type Colours struct {
	style string // escape sequences of the style at the end of the last line
}

// maxStyle limits the bytes stored for a style that is extended but never reset.
const maxStyle = 256

// Line renders a line as HTML text and spans with terminal-to-html's classes.
func (c *Colours) Line(text string) string {
	plain := !strings.ContainsFunc(text, isControl)
	if plain && c.style == "" {
		return html.EscapeString(text)
	}
	begin := c.style
	kept := c.filter(text)
	screen, err := terminal.NewScreen()
	if err != nil {
		return html.EscapeString(kept) // unreachable: only options can be invalid, and none are passed
	}
	_, _ = screen.Write([]byte(begin + kept)) // never fails
	out := strings.TrimSuffix(screen.AsHTML(), "\n")
	if out == "&nbsp;" {
		return ""
	}
	return out
}

// Partial is like Line for text that a later part continues. It keeps trailing spaces, which Line may drop.
func (c *Colours) Partial(text string) string {
	const end = "\ue000" // a private-use character, which protects the spaces before it
	out := c.Line(text + end)
	if at := strings.LastIndex(out, end); at >= 0 {
		return out[:at] + out[at+len(end):]
	}
	return out
}

// Skip updates the current style from a line without rendering it.
func (c *Colours) Skip(text string) {
	if strings.IndexByte(text, 0x1b) >= 0 {
		c.filter(text)
	}
}

// Text returns a line's visible text: the result of Line without markup.
func Text(text string) string {
	if !strings.ContainsFunc(text, isControl) {
		return text
	}
	var c Colours
	out := strings.TrimRight(c.filter(text), "\r")
	if overwrites.MatchString(out) {
		return html.UnescapeString(tags.ReplaceAllString(new(Colours).Line(text), ""))
	}
	return colours.ReplaceAllString(out, "")
}

var (
	tags       = lazyregexp.New(`<[^>]*>`)
	colours    = lazyregexp.New(`\x1b\[[0-9;]*m`)
	overwrites = lazyregexp.New(`[\r\x08]|\x1b\[[0-9;]*K`) // sequences that overwrite or erase text
)

// isControl reports whether r is a control character other than a tab, including those that reorder text.
func isControl(r rune) bool {
	if r < 0xa0 {
		return r != '\t' && (r < ' ' || r >= 0x7f)
	}
	return unicode.Is(unicode.Bidi_Control, r)
}

// filter removes unsupported escape sequences and control characters, and records the style.
func (c *Colours) filter(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == 0x1b:
			n := escapeLen(text[i:])
			if seq := text[i : i+n]; isSupported(seq) {
				seq = toBasicColours(seq)
				out.WriteString(seq)
				c.updateStyle(seq)
			}
			i += n
			continue
		case r == '\r', r == '\b', !isControl(r):
			out.WriteString(text[i : i+size])
		}
		i += size
	}
	return out.String()
}

// escapeLen returns the length of the escape sequence at the start of text (ECMA-48, section 5).
func escapeLen(text string) int {
	if len(text) < 2 {
		return len(text)
	}
	i := 2
	switch text[1] {
	case '[': // a control sequence: parameters, then a final byte
		for i < len(text) && text[i] >= 0x20 && text[i] < 0x40 {
			i++
		}
		return min(i+1, len(text))
	case ']', 'P', 'X', '^', '_': // a control string, terminated by BEL or ESC \
		for ; i < len(text); i++ {
			if text[i] == 0x07 {
				return i + 1
			}
			if text[i] == 0x1b {
				return min(i+2, len(text))
			}
		}
		return len(text)
	}
	for i = 1; i < len(text) && text[i] >= 0x20 && text[i] < 0x30; {
		i++
	}
	if i == len(text) || text[i] >= utf8.RuneSelf {
		return i
	}
	return i + 1
}

// isSupported reports whether an escape sequence sets a style or erases all or part of the line.
func isSupported(seq string) bool {
	if len(seq) < 3 || seq[1] != '[' {
		return false
	}
	args, last := seq[2:len(seq)-1], seq[len(seq)-1]
	return (last == 'm' || last == 'K') && strings.Trim(args, "0123456789;") == ""
}

func (c *Colours) updateStyle(seq string) {
	if !strings.HasSuffix(seq, "m") {
		return
	}
	args := seq[2 : len(seq)-1]
	switch {
	case args == "" || strings.Trim(args, "0;") == "":
		c.style = ""
	case strings.HasPrefix(args, "0;"):
		c.style = seq
	case len(c.style)+len(seq) <= maxStyle:
		c.style += seq
	default:
		c.style = seq
	}
}

// toBasicColours maps the colours in an escape sequence to the 16 basic ones. The style sheet defines a readable
// light and dark variant of each.
func toBasicColours(seq string) string {
	if seq[len(seq)-1] != 'm' || !strings.Contains(seq, "8;") {
		return seq
	}
	args := strings.Split(seq[2:len(seq)-1], ";")
	out := args[:0:0]
	for len(args) > 0 {
		code, rest := args[0], args[1:]
		if code == "38" || code == "48" {
			var n int
			n, rest = parseColour(rest)
			switch {
			case n < 0:
				args = rest
				continue
			case n < 8:
				n += 30
			default:
				n += 90 - 8
			}
			if code == "48" {
				n += 10
			}
			code = strconv.Itoa(n)
		}
		out, args = append(out, code), rest
	}
	if len(out) == 0 {
		return ""
	}
	return "\x1b[" + strings.Join(out, ";") + "m"
}

// parseColour parses the arguments after 38 or 48: either 5 and a 256-colour index, or 2 and red, green and blue. It
// returns the nearest of the 16 basic colours, or -1, and the remaining arguments.
func parseColour(args []string) (int, []string) {
	var v [4]int
	for i := range min(len(args), len(v)) {
		v[i], _ = strconv.Atoi(args[i]) // an omitted argument is 0, as in terminals
	}
	switch {
	case v[0] == 5 && len(args) >= 2:
		n := v[1]
		switch {
		case n < 16:
			return n, args[2:]
		case n < 232: // the 6×6×6 colour cube
			n -= 16
			return nearestColour(n/36*51, n/6%6*51, n%6*51), args[2:]
		default:
			grey := (n - 232) * 11
			return nearestColour(grey, grey, grey), args[2:]
		}
	case v[0] == 2 && len(args) >= 4:
		return nearestColour(v[1], v[2], v[3]), args[4:]
	}
	return -1, nil // the end of the arguments is unknown
}

// nearestColour returns the basic colour that has the same dominant components as r, g and b.
func nearestColour(r, g, b int) int {
	top, low := max(r, g, b), min(r, g, b)
	if top-low < 40 { // grey
		switch {
		case top < 128:
			return 8
		case top < 192:
			return 7
		}
		return 15
	}
	n, middle := 0, (top+low)/2
	for bit, v := range [...]int{r, g, b} {
		if v > middle {
			n |= 1 << bit
		}
	}
	if top > 200 {
		n += 8
	}
	return n
}
