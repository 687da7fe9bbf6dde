package plan

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// joinedEmoji matches a part of an emoji, and the zero-width joiner after it.
var joinedEmoji = lazyregexp.New(`([\p{So}\x{1F3FB}-\x{1F3FF}\x{FE0F}])\x{200D}`)

// titleLine is display.Line for the title of a job. It keeps the joiners in emoji, because a required check has them.
func titleLine(title string) string {
	const standIn = "\uFFFF" // not a character, and as long as the joiner

	title = joinedEmoji.ReplaceAllString(strings.ReplaceAll(title, standIn, ""), "${1}"+standIn)
	return strings.ReplaceAll(display.Line(title, maxLine), standIn, "\u200D")
}
