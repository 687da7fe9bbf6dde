package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// The disk can fill up after a starting node has checked its free space.
func TestWriteNodeFilesUsesBallast(t *testing.T) {
	needs.Root(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	disk, err := testcluster.NewDisk(t.TempDir())
	check(err)
	defer func() { check(disk.Close()) }()
	check(storage.AllocateBallast(disk.Path))
	check(disk.Fill())

	check(writeNodeFiles(disk.Path, nodeFiles{ID: "n1", apiToken: "secret"}, slog.New(slog.DiscardHandler)))
	if got, err := os.ReadFile(filepath.Join(disk.Path, apiTokenFile)); err != nil || string(got) != "secret\n" {
		t.Errorf("%s is %q, %v", apiTokenFile, got, err)
	}
}
