package mask

// This file has the escapes of URLs, JSON, XML, shells and workflow commands. Programs that write the same format often
// escape different characters.

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
)

// escaped returns the value as escaped in URLs, in JSON, in shell traces and in workflow commands.
func escaped(v string) []string {
	query, path := url.QueryEscape(v), url.PathEscape(v)
	full := jsonText(v)
	noHTMLEscapes := strings.NewReplacer(`\u003c`, "<", `\u003e`, ">", `\u0026`, "&").Replace(full)
	return append([]string{
		query, path, strings.ReplaceAll(query, "+", "%20"), lowerHex(query), lowerHex(path),
		full, noHTMLEscapes, escapeNonASCII(noHTMLEscapes), strings.ReplaceAll(noHTMLEscapes, "/", `\/`),
		strings.ReplaceAll(v, "'", `'\''`),
	}, workflowcmd.Escapings(v)...)
}

// escapedLine returns a line as it is, and as it is in quoted strings, in XML and in workflow commands.
func escapedLine(line string) []string {
	list := append(workflowcmd.Escapings(line), line)

	for _, quote := range []string{`'\''`, `'"'"'`, `''`} { // bash; dash; YAML and SQL
		list = append(list, strings.ReplaceAll(line, "'", quote))
	}

	for _, special := range backslashSets {
		list = append(list, withBackslashes(line, special))
	}

	// Without a locale, bash traces a value that is not ASCII as $'…'.
	list = append(list, escapeBytes(withBackslashes(line, `\'`), `\%03o`, func(b byte) bool { return b >= utf8.RuneSelf }))

	text := xmlText.Replace(line)
	list = append(list, text)
	for _, quotes := range xmlQuotes {
		list = append(list, quotes.Replace(text))
	}
	return list
}

// backslashSets lists the characters before which programs put a backslash.
var backslashSets = []string{
	`"`,                        // a command line in double quotes
	`\`,                        // strings of Python and Node, which choose the quotes that need no escape
	`\'`,                       // the same, if the value has all kinds of quotes
	`\"`,                       // JSON
	"\\\"$`",                   // export -p and declare -p
	" !\"$&'()*,;<>?[\\]^`{|}", // printf %q
}

func withBackslashes(v, special string) string {
	return escapeBytes(v, `\%c`, func(b byte) bool { return contains(special, b) })
}

var (
	xmlText   = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")
	xmlQuotes = []*strings.Replacer{
		strings.NewReplacer(`"`, "&quot;"),
		strings.NewReplacer(`"`, "&quot;", "'", "&apos;"),
		strings.NewReplacer(`"`, "&quot;", "'", "&#39;"),
		strings.NewReplacer(`"`, "&quot;", "'", "&#x27;"),
		strings.NewReplacer(`"`, "&#34;", "'", "&#39;"),
	}
)

// urlUnreserved has the characters that no encoder for URLs escapes.
const urlUnreserved = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

// urlSafeSets lists the further characters that an encoder does not escape. A space among them becomes a plus sign.
var urlSafeSets = []string{
	"~!'()*",            // encodeURIComponent, jq
	"~!'()*;/?:@&=+$,#", // encodeURI
	"~!'()*$&+,%",       // a password in a URL of Node
	"~$&+,;=",           // a password in a URL of Go
	"~/",                // Python's quote
	"* ",                // forms in Java and Node
	"!()* ",             // forms in .NET
}

// urlParts returns a value, such as a password, in each encoding of urlSafeSets.
func urlParts(v string) (list []string) {
	for _, safe := range urlSafeSets {
		text := escapeBytes(v, "%%%02X", func(b byte) bool { return !contains(urlUnreserved, b) && !contains(safe, b) })
		list = append(list, strings.ReplaceAll(text, " ", "+"))
	}
	return list
}

func contains(set string, b byte) bool { return strings.IndexByte(set, b) >= 0 }

// escapeBytes writes the special bytes of v in a format of package fmt.
func escapeBytes(v, format string, isSpecial func(byte) bool) string {
	text := make([]byte, 0, len(v))
	for i := range len(v) {
		if isSpecial(v[i]) {
			text = fmt.Appendf(text, format, v[i])
		} else {
			text = append(text, v[i])
		}
	}
	return string(text)
}

func jsonText(v string) string {
	text, err := json.Marshal(v)
	if err != nil { // unreachable: every string can be marshaled
		return v
	}
	return string(text[1 : len(text)-1])
}

// escapeNonASCII replaces each non-ASCII character with \uXXXX.
func escapeNonASCII(v string) string {
	const hex = "0123456789abcdef"
	var b strings.Builder
	for _, r := range v {
		if r < 0x80 {
			b.WriteRune(r)
			continue
		}
		for _, u := range utf16.Encode([]rune{r}) {
			b.WriteString(`\u`)
			for shift := 12; shift >= 0; shift -= 4 {
				b.WriteByte(hex[u>>shift&15])
			}
		}
	}
	return b.String()
}

// lowerHex turns %2F into %2f.
func lowerHex(v string) string {
	b := []byte(v)
	for i := 0; i+2 < len(b); i++ {
		if b[i] == '%' {
			copy(b[i+1:i+3], strings.ToLower(v[i+1:i+3]))
		}
	}
	return string(b)
}
