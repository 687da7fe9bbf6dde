package archive_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/archive"
)

func TestNamesThatAreNotUTF8(t *testing.T) {
	const name = "caf\xe9/\xff.txt"
	root := tree(t, t.TempDir(), map[string]string{name: "latin-1"})
	data, _ := pack(t, archive.PackOptions{Places: archive.Places{Root: root}, Paths: []string{"."}})
	to := t.TempDir()
	if _, err := archive.Unpack(t.Context(), bytes.NewReader(data), archive.UnpackOptions{Places: archive.Places{Root: to}}); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(to, name)); err != nil || string(got) != "latin-1" {
		t.Errorf("got %q, %v", got, err)
	}
}
