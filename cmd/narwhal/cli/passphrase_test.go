package cli

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/internal/testing/needs"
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
			if got, err := p.readNew(withStdin(text, io.Discard)); err != nil || got != want {
				t.Errorf("%q from %+v: got %q, %v", text, p, got, err)
			}
		}
	}
}

func TestSnapshotOpensWithOtherFormsOfPassphrase(t *testing.T) {
	needs.Time(t)
	for saved, given := range map[string]string{
		"\ufeffcorrect horse ": "\ufeffcorrect horse \r\n", // release 9c40280 encrypts with the BOM and the space
		"correct h\u00f6rse":   "correct ho\u0308rse\n",
	} {
		var file bytes.Buffer
		if err := snapshot.Write(&file, saved, snapshot.Header{ClusterID: "c"}, strings.NewReader("state")); err != nil {
			t.Fatal(err)
		}
		p, err := (&passphrase{}).read(withStdin(given, io.Discard), "")
		if err != nil {
			t.Fatal(err)
		}
		_, state, err := p.open(&file)
		if err != nil {
			t.Fatalf("%q: %v", given, err)
		}
		got, err := io.ReadAll(state)
		if err := errors.Join(err, state.Close()); err != nil || string(got) != "state" {
			t.Errorf("%q: got %q, %v", given, got, err)
		}
	}
}
