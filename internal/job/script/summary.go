package script

import (
	"strconv"
	"strings"
	"unicode"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
)

// maxSummary is the length of a summary in characters. A forge status has 140, which must also hold the job's name,
// the step's name and the exit code.
const maxSummary = 60

// Summary returns the first line of text that is not blank or a comment. It ends in an ellipsis if the line was
// shortened or more lines follow. The caller must mask secrets first, because a shortened secret cannot be masked.
func Summary(text string) string {
	var first []rune
	for line := range strings.Lines(workflowcmd.HideLiteralMasks(text)) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case first == nil:
			first = []rune(strings.Map(printable, line))
		case len(first) < maxSummary-1:
			return string(first) + " …"
		default:
			return string(first[:maxSummary-1]) + "…"
		}
	}
	if len(first) > maxSummary {
		return string(first[:maxSummary-1]) + "…"
	}
	return string(first)
}

// Describe returns how a message refers to a command that failed: by its quoted summary, or as a script if it has
// several lines, because any of them may have failed. It is empty if the command has only comments. The caller must
// mask secrets first.
func Describe(text string) string {
	var first string
	for line := range strings.Lines(workflowcmd.HideLiteralMasks(text)) {
		switch summary := Summary(line); {
		case summary == "":
		case first == "":
			first = `"` + summary + `"`
		default:
			return "script starting with " + first
		}
	}
	return first
}

func printable(r rune) rune {
	if unicode.IsControl(r) {
		return ' '
	}
	return r
}

// Unnamed reports whether name is the default name of the step at the given zero-based index.
func Unnamed(index int, name string) bool { return name == "step-"+strconv.Itoa(index+1) }
