package supervise

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/runnertools"
)

func TestToolOutsidePath(t *testing.T) {
	const command = "narwhal-test-tool"
	root := t.TempDir()
	tool := runnertools.Tool{Dir: filepath.Join(root, "v*")}
	if path := findTool(tool, command); path != "" {
		t.Fatalf("found %s before the installation", path)
	}

	for _, version := range []string{"v1.22", "v1.23"} {
		want := filepath.Join(root, version, command)
		if err := errors.Join(os.Mkdir(filepath.Dir(want), 0o755), os.WriteFile(want, nil, 0o755)); err != nil {
			t.Fatal(err)
		}
		if path := findTool(tool, command); path != want {
			t.Errorf("found %q, want %q", path, want)
		}
	}
}
