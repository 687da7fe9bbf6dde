package joblog_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/mask"
)

func createLog(t *testing.T, secrets ...string) (*joblog.Writer, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "log")
	w, err := joblog.Create(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	w.Mask(mask.New(secrets))
	return w, path
}

func TestPauseDoesNotSplitLine(t *testing.T) {
	const text = "tést hunter22 … ok\r\n\nnext"
	for at := range len(text) {
		w, path := createLog(t, "hunter22")
		out := w.Stream(0)
		out.Write([]byte(text[:at]))
		out.FlushPartial()
		out.Write([]byte(text[at:]))
		out.FlushPartial()
		out.Close()
		lines := read(t, path, 0)
		equal(t, "pause after "+text[:at], texts(lines), []string{"tést *** … ok", "", "next"})
		if lines[len(lines)-1].Partial {
			t.Errorf("pause at %d: the last line is still partial", at)
		}
	}
}

func TestPartialLineSurvivesOtherOutput(t *testing.T) {
	w, path := createLog(t)
	out := w.Stream(0)
	out.Write([]byte("test ... "))
	out.FlushPartial()
	if lines := read(t, path, 0); len(lines) != 1 || lines[0].Text != "test ... " || !lines[0].Partial {
		t.Errorf("during the pause: %+v", lines)
	}
	w.Stream(1).Write([]byte("other\n"))
	w.Printf("note")
	out.Write([]byte("ok\n"))
	equal(t, "after the pause", texts(read(t, path, 0)), []string{"other", "note", "test ... ok"})
}

func TestPartialLineIsCutAtMaxLine(t *testing.T) {
	w, path := createLog(t)
	out := w.Stream(0)
	for range 3 {
		out.Write([]byte(strings.Repeat("x", joblog.MaxLine/2)))
		out.FlushPartial()
	}
	out.Close()
	if lines := read(t, path, 0); len(lines) != 2 || len(lines[0].Text) != joblog.MaxLine || len(lines[1].Text) != joblog.MaxLine/2 {
		t.Errorf("got %d lines, the first with %d bytes", len(lines), len(lines[0].Text))
	}
}

func TestCommandEcho(t *testing.T) {
	w, path := createLog(t, "hunter22")
	out := w.Stream(2)
	out.Write([]byte("no end."))
	out.FlushPartial()
	out.Command("login hunter22\nmake\n")
	lines := read(t, path, 0)
	equal(t, "log", texts(lines), []string{"no end.", "$ login ***", "> make"})
	if l := lines[1]; l.Step != joblog.Narwhal || !l.Command || l.CommandStep != 2 {
		t.Errorf("the echo is %+v", l)
	}
}
