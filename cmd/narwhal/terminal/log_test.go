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
