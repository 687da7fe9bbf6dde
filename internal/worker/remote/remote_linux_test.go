package remote

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// A worker can evict files only while it runs.
func TestWorkerStartsOnAFullDisk(t *testing.T) {
	needs.Root(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	check(syscall.Mount("narwhal-test", dir, "tmpfs", 0, "size=20m"))
	defer func() { check(syscall.Unmount(dir, 0)) }()

	id, err := openIdentity(dir, &tunnel.Token{})
	check(err)
	id.Welcome.Cert = []byte("certificate")
	check(id.save(dir))
	check(storage.AllocateBallast(dir))
	if os.WriteFile(filepath.Join(dir, "other"), make([]byte, 20<<20), 0o600) == nil {
		t.Fatal("the disk is not full")
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err = Run(ctx, Config{ClientConfig: ClientConfig{Dir: dir, Log: slog.New(slog.DiscardHandler)}})
	if saved, _ := readIdentity(dir); saved.Incarnation <= id.Incarnation {
		t.Errorf("the start was not recorded: %v", err)
	}
}
