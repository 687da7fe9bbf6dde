package backup

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestWriteFileReplacesOnlyRegularFiles(t *testing.T) {
	for name, create := range map[string]func(path string) error{
		"pipe":      func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"link":      func(path string) error { return os.Symlink("elsewhere", path) },
		"directory": func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		path, written := filepath.Join(t.TempDir(), name), false
		check(t, create(path))
		err := WriteFile(path, func(*os.File) (string, error) {
			written = true
			return "", nil
		})
		if err == nil || written {
			t.Errorf("%s: error %v, written %t", name, err, written)
		}
	}
}

func TestOwnerWarning(t *testing.T) {
	dir := t.TempDir()
	if got := OwnerWarning(dir); got != "" {
		t.Errorf("own directory: %q", got)
	}
	if os.Geteuid() != 0 {
		return // only root can write to the data directory of another user
	}
	check(t, os.Chown(dir, 1001, 1002))
	if got := OwnerWarning(dir); !strings.Contains(got, "chown -R 1001:1002 "+dir) {
		t.Errorf("another user's directory: %q", got)
	}
}
