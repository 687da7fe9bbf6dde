package runnerprofile

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestCreateRepeatsAFailedWrite checks that a truncated file does not pass for one of the image. An empty apt-get would
// install nothing, and succeed.
func TestCreateRepeatsAFailedWrite(t *testing.T) {
	const sizeLimit = 1 << 20
	path, text := filepath.Join(t.TempDir(), "apt-get"), strings.Repeat("#", sizeLimit+1)

	var original syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &original); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: sizeLimit, Max: original.Max}); err != nil {
		t.Fatal(err)
	}
	errLimited := create(path, text, 0o755)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &original); err != nil {
		t.Fatal(err)
	}
	if errLimited == nil {
		t.Fatal("create exceeded the limit without an error")
	}

	if err := create(path, text, 0o755); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != text {
		t.Errorf("the file has %d of %d bytes: %v", len(got), len(text), err)
	}
}
