package textfile

import (
	"slices"
	"testing"
)

func TestToken(t *testing.T) {
	for name, file := range map[string]string{
		"plain":           "a é",
		"LF":              "a é\n",
		"CRLF":            "a é\r\n\r\n",
		"BOM":             "\ufeffa é\r\n",
		"cmd.exe echo":    "a é \r\n",
		"indented":        "\n\t a é",
		"from a web page": "\u200ba é\u00a0\n",
		"UTF-16LE":        "\xff\xfea\x00 \x00\xe9\x00\r\x00\n\x00",
		"UTF-16BE":        "\xfe\xff\x00a\x00 \x00\xe9\x00\r\x00\n",
	} {
		if got := Token([]byte(file)); got != "a é" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestDecodeKeepsOtherBytes(t *testing.T) {
	for _, data := range []string{"", " a\r\n", "caf\xe9", "a\x00b\x00", "\xff\xfeodd", "\xff\xfe\x00\xd8a\x00"} {
		if got := Decode([]byte(data)); string(got) != data {
			t.Errorf("%q: got %q", data, got)
		}
	}
}

func TestLines(t *testing.T) {
	for _, file := range []string{"a\n b", "a\r\n b", "a\r b", "\ufeffa\r\n\ufeff b", "\xff\xfea\x00\n\x00 \x00b\x00"} {
		if got := Lines([]byte(file)); !slices.Equal(got, []string{"a", " b"}) {
			t.Errorf("%q: got %q", file, got)
		}
	}
}
