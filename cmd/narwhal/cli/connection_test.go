package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/flags"
)

func TestCommandFindsAddressInDataDir(t *testing.T) {
	for _, name := range connectionFlags {
		t.Setenv(flags.Variable(name), "")
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"settings":[{"name":"var.FOUND"}]}`)
	}))
	defer node.Close()

	dir := t.TempDir()
	for name, text := range map[string]string{"node.json": `{"local":"` + node.URL + `"}`, "api-token": "token"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var out strings.Builder
	cmd := configList()
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"--data-dir", dir})
	if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "var.FOUND") {
		t.Errorf("error %v, output:\n%s", err, &out)
	}
}
