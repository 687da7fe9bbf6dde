package terminal

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestLogPartialLines(t *testing.T) {
	var out strings.Builder
	log := NewLog(Stream{Writer: &out, Width: 80})
	expect := func(job, text string, partial bool, want string) {
		t.Helper()
		if err := log.Print(Source{Job: job}, job+"| ", text, partial); err != nil || out.String() != want {
			t.Errorf("after %q: printed %q (%v), want %q", text, out.String(), err, want)
		}
		out.Reset()
	}
	expect("a", "one ... ", true, "a| one ... ")
	expect("a", "ok", false, "ok\n")
	expect("a", "two ... ", true, "a| two ... ")
	expect("b", "other", false, "\nb| other\n")
	expect("a", "ok", false, "a| two ... ok\n")
	expect("a", "10%", true, "a| 10%")
	expect("a", "\r20%", true, "\r\x1b[Ka| 20%")
	fmt.Fprintln(log.Before(io.Discard), "a message")
	expect("a", "", false, "\n")
}

func TestLogInterruptedLines(t *testing.T) {
	long := strings.Repeat("x", maxRepeat+1)
	for name, c := range map[string]struct {
		width int
		first string
	}{
		"pipe":                {0, "x"},
		"pipe, long line":     {0, long},
		"terminal, long line": {80, long},
	} {
		var out strings.Builder
		log := NewLog(Stream{Writer: &out, Width: c.width})
		for _, part := range []string{c.first, "1", "2"} {
			if err := log.Print(Source{Job: "a"}, "a| ", part, true); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintln(log, "b| other")
		}
		if want := "a| " + c.first + "\nb| other\na| 1\nb| other\na| 2\nb| other\n"; out.String() != want {
			t.Errorf("%s: printed %q, want %q", name, out.String(), want)
		}
	}
}
