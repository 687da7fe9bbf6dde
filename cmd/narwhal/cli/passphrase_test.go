package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/snapshot"
)

func withStdin(text string, stderr io.Writer) *cobra.Command {
	cmd := &cobra.Command{}
	cmd.SetIn(strings.NewReader(text))
	cmd.SetErr(stderr)
	return cmd
}

func TestNewPassphraseIsTrimmed(t *testing.T) {
	const want = "correct horse"
	utf16 := strings.Join(strings.Split(want+"\r\n", ""), "\x00")
	for _, text := range []string{want, "\ufeff" + want + " \r\n", "\xff\xfe" + utf16 + "\x00", "\xfe\xff\x00" + utf16} {
		file := filepath.Join(t.TempDir(), "passphrase")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, p := range []passphrase{{file: file}, {}} {
			if got, err := p.choose(withStdin(text, io.Discard)); err != nil || got != want {
				t.Errorf("%q from %+v: got %q, %v", text, p, got, err)
			}
		}
	}
}

// Release 9c40280 encrypts with the byte order mark and the spaces.
func TestSnapshotOpensWithVerbatimPassphrase(t *testing.T) {
	const verbatim = "\ufeffcorrect horse "
	var file bytes.Buffer
	if err := snapshot.Write(&file, verbatim, snapshot.Header{ClusterID: "c"}, strings.NewReader("state")); err != nil {
		t.Fatal(err)
	}
	p, err := (&passphrase{}).read(withStdin(verbatim+"\r\n", io.Discard), "")
	if err != nil {
		t.Fatal(err)
	}
	_, state, err := p.open(&file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = state.Close() }()
	if got, err := io.ReadAll(state); err != nil || string(got) != "state" {
		t.Errorf("got %q, %v", got, err)
	}
}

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
