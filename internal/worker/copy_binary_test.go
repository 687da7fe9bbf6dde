package worker

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCopyBinary(t *testing.T) {
	binary, dataDir := filepath.Join(t.TempDir(), "narwhal"), filepath.Join(t.TempDir(), "new")
	start := func(contents string) os.FileInfo {
		t.Helper()
		if err := os.WriteFile(binary, []byte(contents), 0o700); err != nil {
			t.Fatal(err)
		}
		path, err := CopyBinary(binary, dataDir)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != contents {
			t.Fatalf("copy = %q, %v; want %q", got, err, contents)
		}
		info, err := os.Stat(path)
		if err != nil || info.Mode().Perm() != 0o755 {
			t.Fatalf("copy = %v, %v; want mode 0755", info, err)
		}
		return info
	}
	first := start("version 1")
	if !os.SameFile(first, start("version 1")) {
		t.Error("a restart wrote the copy again")
	}
	if os.SameFile(first, start("version 2")) {
		t.Error("an upgrade overwrote the file that running jobs have mounted")
	}
}
