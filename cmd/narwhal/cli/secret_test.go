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
