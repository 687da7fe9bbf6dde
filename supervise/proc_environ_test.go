package supervise

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// A FIFO without a writer blocks its reader, as the environment of a process whose memory is locked does.
func TestBlockedEnvironIsSkipped(t *testing.T) {
	t.Parallel()
	r := &environReader{procDir: t.TempDir(), blocked: make(map[Proc]bool)}
	p, path := Proc{Pid: 7}, filepath.Join(r.procDir, "7", "environ")
	if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := r.read(p); got != nil {
		t.Fatalf("read %q from a blocked process", got)
	}
	fifo := path + ".blocked"
	if err := errors.Join(os.Rename(path, fifo), os.WriteFile(path, []byte("A=1\x00B=2\x00"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := r.read(p); got != nil {
		t.Errorf("a second read started while the first was blocked, and returned %q", got)
	}
	if err := os.WriteFile(fifo, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.reads.Wait()
	if got, want := r.read(p), []string{"A=1", "B=2"}; !slices.Equal(got, want) {
		t.Errorf("after the process was unblocked: got %q, want %q", got, want)
	}
}
