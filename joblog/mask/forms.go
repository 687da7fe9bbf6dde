package mask

import (
	"encoding/base64"
	"slices"
	"strings"
)

// forms returns the representations in which programs may print a value. Each has at least MinLength bytes.
func forms(value string) []string {
	list := ownForms(value)
	for _, inner := range innerValues(value) {
		list = append(list, ownForms(inner)...)
	}

	seen := make(map[string]bool, len(list))
	kept := list[:0]
	for _, form := range list {
		if longEnough(form) && !seen[form] {
			seen[form] = true
			kept = append(kept, form)
		}
	}
	return kept
}

// ownForms returns the forms of a whole value and of its lines. Some may be equal, or too short.
func ownForms(value string) []string {
	// Strip trailing newlines, as $(cat file) does. Masking them would join the next line to the secret's line.
	trimmed := strings.TrimRight(value, "\r\n")
	if !longEnough(trimmed) {
		return nil
	}

	unix := strings.ReplaceAll(trimmed, "\r\n", "\n")
	list := []string{trimmed, unix, strings.ReplaceAll(unix, "\n", "\r\n")}
	for line := range strings.Lines(unix) {
		if line = strings.TrimSpace(line); longEnough(line) {
			list = append(list, escapedLine(line)...)
		}
	}

	if !strings.Contains(unix, "\n") {
		list = append(list, urlParts(unix)...)
	}
	return slices.Concat(list, escaped(trimmed), escaped(unix), encoded(value), encoded(trimmed), encoded(unix))
}

// A job can request a thousand ID tokens, and all forms of one take half a megabyte. So only the first maxFullTokens
// have all forms.
const (
	maxFullTokens = 8
	signatureEnd  = 43 // characters, encoding 256 bits
)

// isSignedToken reports whether a value is a JSON Web Token with a signature.
func isSignedToken(value string) bool {
	return strings.HasPrefix(value, "eyJ") && strings.Count(value, ".") == 2 && !strings.ContainsAny(value, " \r\n") &&
		len(value)-strings.LastIndex(value, ".") > signatureEnd
}

// tokenForms returns a token, and the forms of the end of its signature. Without that part, a token is useless.
func tokenForms(token string) []string { return append(forms(token[len(token)-signatureEnd:]), token) }

// wrapWidths are the common line widths of base64 output.
var wrapWidths = []int{76, 64}

// If a value is base64-encoded as part of a larger text, the line breaks can fall anywhere. So fragments of its
// encoding are masked too, each long enough not to match by accident. Fragments cost memory, so those of a long
// value are adjacent instead of overlapping.
const (
	fragmentLen  = 12 // base64 characters, encoding 9 bytes
	fragmentStep = 4
	longText     = 8 << 10
)

// fragments returns the fragments of a value's base64 encoding. Less than one step of it stays unmasked at each end
// of a wrapped line.
func fragments(text string) (list []string) {
	step := fragmentStep
	if len(text) > longText {
		step = fragmentLen
	}
	for from := 0; from+fragmentLen <= len(text); from += step {
		list = append(list, text[from:from+fragmentLen])
	}
	return list
}

// encoded returns the base64 encodings of a value, both alone and as part of a larger text.
func encoded(v string) []string {
	var list []string
	for _, enc := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding} {
		full := enc.EncodeToString([]byte(v))
		list = append(list, full, strings.TrimRight(full, "="))
		for _, width := range wrapWidths {
			for rest := full; len(full) > width && rest != ""; {
				n := min(width, len(rest))
				if n >= 2*MinLength {
					list = append(list, rest[:n])
				}
				rest = rest[n:]
			}
		}
		// A character encodes 6 bits, so the first and last characters also depend on the surrounding bytes. Leave
		// those characters out.
		for before := range 3 {
			text := enc.WithPadding(base64.NoPadding).EncodeToString(append(make([]byte, before), v...))
			first := (8*before + 5) / 6
			last := 8 * (before + len(v)) / 6
			list = append(list, text[first:last])
			list = append(list, fragments(text[first:last])...)
		}
	}
	return list
}
