package display

import "testing"

func TestOf(t *testing.T) {
	for text, want := range map[string]string{
		"\n subject \r\n\r\nbody": "subject",
		"a\tb":                    "a b",
		"\x1b[2Ja\u202eb":         "[2Jab",
		"caf\xe9":                 "caf",
		"exactly 10":              "exactly 10",
		"ääääää":                  "äää…",
	} {
		if got := Line(text, 10); got != want {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}
	}
}
