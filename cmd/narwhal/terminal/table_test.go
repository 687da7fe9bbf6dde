package terminal

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
)

func render(t *testing.T, out Stream, fill func(io.Writer)) string {
	t.Helper()
	var text bytes.Buffer
	out.Writer = &text
	rows := NewTable(out)
	fill(rows)
	if err := rows.Flush(); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func twoBuilds(w io.Writer) {
	fmt.Fprintln(w, "two builds")
	Row(w, "BUILD", "STATUS", "MESSAGE")
	Row(w, 42, fsm.Passed, "a message that is much longer than the screen is wide\x1b]0;x\x07\n")
	Row(w, 7, fsm.Failed, "")
	fmt.Fprintln(w)
	Row(w, "reason", "a row without a heading is never truncated, however long its text is")
}

// In a file, cells are not truncated or colored, but control characters are still removed.
func TestTableInFile(t *testing.T) {
	want := `two builds
BUILD  STATUS  MESSAGE
42     passed  a message that is much longer than the screen is wide ]0;x  ` + `
7      failed  -

reason  a row without a heading is never truncated, however long its text is
`
	if got := render(t, Stream{}, twoBuilds); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTableFitsTerminal(t *testing.T) {
	got := render(t, Stream{Width: 40}, twoBuilds)
	head, rest, _ := strings.Cut(got, "\n\n")
	for line := range strings.Lines(head) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 40 {
			t.Errorf("%q has %d characters, want at most 40", line, n)
		}
	}
	if !strings.Contains(head, "42     passed  a message that is much l…") ||
		!strings.Contains(rest, "however long its text is") {
		t.Errorf("wrong truncation:\n%s", got)
	}
	got = render(t, Stream{Width: 40, Color: true}, twoBuilds)
	if !strings.Contains(got, "\x1b[32mpassed\x1b[0m") || strings.Contains(got, "\x1b]") {
		t.Errorf("got %q, want a green status and no title sequence", got)
	}
}

func TestTextRemovesControlSequences(t *testing.T) {
	const line = "\x1b[35mred\x1b[0m \x1b]0;title\x07\x1b[2J done"
	for _, c := range []struct {
		to   Stream
		want string
	}{
		{Stream{}, line},
		{Stream{Width: 80}, "red ]0;title[2J done"},
		{Stream{Width: 80, Color: true}, "\x1b[35mred\x1b[0m ]0;title[2J done\x1b[0m"},
	} {
		if got := c.to.Text(line); got != c.want {
			t.Errorf("width %d, color %v: got %q, want %q", c.to.Width, c.to.Color, got, c.want)
		}
	}
}
