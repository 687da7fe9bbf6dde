package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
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

func TestStatusWarnsAboutPools(t *testing.T) {
	const restored = "paused after a restore"
	var out strings.Builder
	table := terminal.NewTable(terminal.Stream{Writer: &out})
	printPoolErrors(table, []api.Pool{{Name: "ci", Errors: []string{"destroy: denied", restored}}, {Name: "arm"}}, restored)
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}

	if got, want := out.String(), "WARNING  pool ci: destroy: denied\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
