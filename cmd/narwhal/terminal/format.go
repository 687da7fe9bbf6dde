package terminal

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Age formats the time since t in its largest unit, such as "3h". It returns "" for the zero time.
func Age(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	switch d := time.Since(t); {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	default:
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	}
}

// Took formats the duration between two times. If to is zero, it formats the time elapsed so far, followed by an
// ellipsis.
func Took(from, to time.Time) string {
	if from.IsZero() {
		return ""
	}
	if to.IsZero() {
		return time.Since(from).Round(time.Second).String() + "…"
	}
	return max(0, to.Sub(from)).Round(10 * time.Millisecond).String()
}

// Short abbreviates a commit SHA.
func Short(sha string) string { return sha[:min(len(sha), 10)] }

// WithCause formats a status and its cause, such as "timed out".
func WithCause(status fsm.Status, cause fsm.Cause) string { return statustext.Of(status, cause, "") }

// Plain removes control characters other than tabs, so that untrusted text cannot control the terminal or
// reorder a line.
func Plain(text string) string {
	return strings.Map(func(c rune) rune {
		if isControl(c) {
			return -1
		}
		return c
	}, text)
}

// PlainLines is like Plain, but keeps line breaks.
func PlainLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = Plain(line)
	}
	return strings.Join(lines, "\n")
}

// isControl reports whether c can control a terminal, or reorder or hide text. Joiners do not count, because emoji and
// some scripts need them.
func isControl(c rune) bool {
	if c < utf8.RuneSelf {
		return c < ' ' && c != '\t' || c == 0x7f
	}
	return display.Hidden(c) && !unicode.Is(unicode.Join_Control, c) || unicode.In(c, unicode.Zl, unicode.Zp)
}
