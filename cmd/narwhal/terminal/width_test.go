package terminal

import (
	"io"
	"strings"
	"testing"
)

func TestTableAlignsWideCharacters(t *testing.T) {
	// Each name is followed by the padding that fills its ten columns and the gap.
	rows := []struct{ name, padding string }{
		{"NAME", "        "},
		{"ビルドする", "  "},
		{"测试", "        "},
		{"🚀 ship", "     "},
		{"👩\u200d💻", "          "}, // one emoji made of three code points
		{"cafe\u0301", "        "},
	}
	var want strings.Builder
	got := render(t, Stream{}, func(w io.Writer) {
		for _, r := range rows {
			Row(w, r.name, "X")
			want.WriteString(r.name + r.padding + "X\n")
		}
	})
	if got != want.String() {
		t.Errorf("got\n%s\nwant\n%s", got, want.String())
	}
}

func TestTableTruncatesWideCharacters(t *testing.T) {
	got := render(t, Stream{Width: 22}, func(w io.Writer) {
		Row(w, "NAME", "MESSAGE")
		Row(w, "とても長いジョブの名前", "🎉🎉🎉🎉🎉🎉🎉🎉")
	})
	// Both columns are ten wide. A wide character is never split, so each cell fills nine.
	if want := "NAME        MESSAGE\nとても長…   🎉🎉🎉🎉…\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestLiveLineTruncatesWideCharacters(t *testing.T) {
	var out strings.Builder
	NewLive(Stream{Writer: &out, Width: 12}).Set("%s", "とても長いジョブの名前")
	if want := "\r\x1b[Kとても長い…"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
