package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWriteReusesLeftoverTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state")
	if err := os.WriteFile(path+".new", []byte("left by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "new" {
		t.Errorf("contents = %q, %v; want %q", got, err, "new")
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("directory has %v, want only the file", entries)
	}
}

func TestFailedReplaceRemovesTemporaryFile(t *testing.T) {
	path := t.TempDir() // a file cannot be renamed over a directory
	if f, err := Replace(path, []byte("new")); f != nil || err == nil {
		t.Fatalf("Replace = %v, %v; want no file and an error", f, err)
	}
	if _, err := os.Stat(path + ".new"); !os.IsNotExist(err) {
		t.Errorf("temporary file: %v, want it removed", err)
	}
}

func TestReplacedFileAcceptsAppends(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ledger")
	f, err := Replace(path, []byte("a"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString("b"); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(path); string(got) != "ab" {
		t.Errorf("contents = %q, want %q", got, "ab")
	}
}
