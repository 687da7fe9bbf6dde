package cli

import (
	"io"
	"strings"
	"testing"
)

func TestSecretValues(t *testing.T) {
	for _, tt := range []struct {
		file, secret, token string
		warns               bool
	}{
		{"\ufeffab\r\n", "ab", "ab", false},
		{"\xff\xfea\x00b\x00\r\x00\n\x00", "ab", "ab", false},
		{"ab \r\n", "ab ", "ab", true},
		{"a\nb\n\n", "a\nb\n", "a\nb", false},
	} {
		var v valueFlags
		var stderr strings.Builder
		secret, err := v.read(withStdin(tt.file, &stderr))
		if err != nil || secret != tt.secret || (stderr.Len() > 0) != tt.warns {
			t.Errorf("%q: secret %q, %v, stderr %q", tt.file, secret, err, stderr.String())
		}
		if token, err := v.readToken(withStdin(tt.file, io.Discard)); err != nil || token != tt.token {
			t.Errorf("%q: token %q, %v", tt.file, token, err)
		}
	}
}

// JSON would replace each invalid byte with U+FFFD.
func TestValuesThatAreNotUTF8AreRejected(t *testing.T) {
	for name, file := range map[string]string{
		"Latin-1": "caf\xe9", "binary": "\x30\x82\x01\xff", "invalid UTF-16": "\xff\xfe\x00\xd8",
	} {
		var v valueFlags
		if _, err := v.read(withStdin(file, io.Discard)); err == nil || !strings.Contains(err.Error(), "base64") {
			t.Errorf("%s: got the error %v, want one that suggests base64", name, err)
		}
	}
}
