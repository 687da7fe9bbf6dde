package cli

import (
	"os"
	"path/filepath"
	"testing"
)

func TestStatusOfNodeThatWaitsToJoin(t *testing.T) {
	isolateConfig(t)
	dir := t.TempDir()
	const reason = "rack-2:9898: connection refused"
	if err := os.WriteFile(filepath.Join(dir, "join-error"), []byte(reason), 0o600); err != nil {
		t.Fatal(err)
	}

	wantCommandError(t, reason, "", "status", "--data-dir", dir)
	wantCommandError(t, reason, "", "status", "--token-file", filepath.Join(dir, "api-token"))
}
