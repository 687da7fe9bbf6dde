package outline

import (
	"cmp"
	"html"
	"strings"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
)

// Render returns how a line is shown for which IsCommand is true: as text, and as one span with that text. The span's
// class is "group", "endgroup", or "annotation" and the level.
func Render(line string) (text, markup string) {
	c, _ := workflowcmd.Parse(line)
	class := c.Name
	switch c.Name {
	case startGroup:
		text = cmp.Or(plainLine(c.Data(), maxTitleBytes), "Group")
	case Error, Warning, Notice:
		text, class = newAnnotation(c).String(), "annotation "+c.Name
	default:
		text, class = "::endgroup::", EndGroup
	}
	return text, `<span class="` + class + `">` + html.EscapeString(text) + "</span>"
}

// String formats an annotation as "Error: FILE:LINE:COLUMN: TITLE: MESSAGE", without the parts that are empty.
func (a Annotation) String() string {
	text := strings.ToUpper(a.Level[:1]) + a.Level[1:]
	for _, part := range []string{Location(a.File, a.Line, a.Column), a.Title, a.Message} {
		if part != "" {
			text += ": " + part
		}
	}
	return text
}
