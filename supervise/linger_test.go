package supervise

import (
	"os"
	"path/filepath"
	"testing"
)

// TestLingerOnlyAfterKeep checks that the job runs if Keep was not called, and does not run a second time if the
// file from Keep is corrupt.
func TestLingerOnlyAfterKeep(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, InDir), 0o755); err != nil {
		t.Fatal(err)
	}
	if code, kept := Linger(t.Context(), dir); kept {
		t.Errorf("Linger returned ok = true without Keep, exit code %d", code)
	}
	if err := os.WriteFile(filepath.Join(dir, InDir, untilFile), []byte("soon"), 0o644); err != nil {
		t.Fatal(err)
	}
	if code, kept := Linger(t.Context(), dir); !kept || code != exitInternal {
		t.Errorf("corrupt time: Linger returned ok = %v, exit code %d", kept, code)
	}
}
