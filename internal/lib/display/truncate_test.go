package display

import (
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestTruncate(t *testing.T) {
	parts := rapid.SliceOf(rapid.SampledFrom([]string{"a", "é", "語", "🙂", "\xff", "\x80"}))
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(parts.Draw(t, "text"), "")
		limit := rapid.IntRange(0, 20).Draw(t, "limit")

		got := Truncate(text, limit)
		kept, cut := strings.CutSuffix(got, Ellipsis)
		if !utf8.ValidString(got) || len(got) > max(limit, len(Ellipsis)) {
			t.Fatalf("%q is invalid or too long", got)
		}
		if !utf8.ValidString(text) {
			return
		}
		if !strings.HasPrefix(text, kept) || cut != (len(text) > limit) || !cut && got != text {
			t.Fatalf("got %q", got)
		}
		if cut && len(got)+utf8.UTFMax <= limit {
			t.Fatalf("%q has room for another character", got)
		}
	})
}

func TestTruncateChars(t *testing.T) {
	for text, want := range map[string]string{"": "", "日本語": "日本語", "日本語a": "日本…", "a\xff": "a\ufffd"} {
		if got := TruncateChars(text, 3); got != want {
			t.Errorf("TruncateChars(%q, 3) = %q, want %q", text, got, want)
		}
	}
}
