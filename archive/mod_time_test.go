package archive_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
)

// A time that is rounded up can be in the future when the file is unpacked, and tar and make then warn about it.
func TestModTimeIsNotRoundedUp(t *testing.T) {
	from, to := tree(t, t.TempDir(), map[string]string{"file": "text"}), t.TempDir()
	want := time.Unix(1_700_000_000, 0)
	must(t, os.Chtimes(filepath.Join(from, "file"), want, want.Add(900*time.Millisecond)))
	data, _ := pack(t, archive.PackOptions{Root: from, Paths: []string{"file"}})
	unpack(t, data, archive.UnpackOptions{Root: to})
	info, err := os.Stat(filepath.Join(to, "file"))
	must(t, err)
	if !info.ModTime().Equal(want) {
		t.Errorf("modification time = %s, want %s", info.ModTime(), want)
	}
}
