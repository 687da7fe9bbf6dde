package web

import (
	"bytes"
	"unicode"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// formValue matches the elements whose values a form sends back. Templates escape "<" and ">" everywhere else.
var formValue = lazyregexp.New(`(?s)<textarea.*?</textarea>|<option[^>]*>[^<]*|<(?:input|button)[^>]*>`)

// replaceBidiControls replaces the bidirectional control characters of a rendered page with U+FFFD, so that users' text
// cannot reorder it. It does not change the values of forms.
func replaceBidiControls(page []byte) []byte {
	if !bytes.ContainsFunc(page, isBidiControl) {
		return page
	}
	replace := func(c rune) rune {
		if isBidiControl(c) {
			return unicode.ReplacementChar
		}
		return c
	}
	var out []byte
	from := 0
	for _, at := range formValue.FindAllIndex(page, -1) {
		out = append(out, bytes.Map(replace, page[from:at[0]])...)
		out = append(out, page[at[0]:at[1]]...)
		from = at[1]
	}
	return append(out, bytes.Map(replace, page[from:])...)
}

func isBidiControl(c rune) bool { return c > unicode.MaxLatin1 && unicode.Is(unicode.Bidi_Control, c) }
