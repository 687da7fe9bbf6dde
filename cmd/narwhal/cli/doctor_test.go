package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
)

// runDoctor runs the command on a healthy host, and returns its output and exit status.
func runDoctor(t *testing.T, dataDir string, args ...string) (string, int) {
	t.Helper()
	for _, name := range connectionFlags {
		t.Setenv(flags.Variable(name), "")
	}
	var out bytes.Buffer
	cmd := doctorCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{
		"--data-dir", dataDir, "--executor", "process", "--disk-high", "1Ki",
		"--listen", "127.0.0.1:0", "--cluster-listen", "127.0.0.1:0",
	}, args...))
	var status exit.Error
	if err := cmd.ExecuteContext(t.Context()); err != nil && !errors.As(err, &status) {
		t.Fatal(err)
	}
	return out.String(), status.Code
}

func TestDoctorWithoutNode(t *testing.T) {
	if out, status := runDoctor(t, t.TempDir()); status != 0 || !strings.Contains(out, "the cluster was not checked") {
		t.Errorf("exit status %d, output:\n%s", status, out)
	}
	out, status := runDoctor(t, t.TempDir(), "--json", "--disk-high", "1000000Gi")
	var checks api.HealthChecks
	if err := json.Unmarshal([]byte(out), &checks); err != nil || status != exit.Failed || !checks.HostOnly || checks.Failures != 1 {
		t.Errorf("with a full disk: exit status %d, error %v, output:\n%s", status, err, out)
	}
}

func TestDoctorUsesNodeOfDataDir(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(api.NewHealthChecks([]api.Finding{
			{Check: "git", Node: "n1", Result: api.CheckFailure, Message: "no git", Fix: "install git"},
		}))
	}))
	defer node.Close()
	dir := t.TempDir()
	for name, text := range map[string]string{"node.json": `{"api":"` + node.URL + `"}`, "api-token": "token"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, status := runDoctor(t, dir); status != exit.Failed || !strings.Contains(out, "fix: install git") {
		t.Errorf("exit status %d, output:\n%s", status, out)
	}
	node.Close()
	out, status := runDoctor(t, dir)
	if status != exit.Failed || !strings.Contains(out, "no node responds at "+node.URL) || !strings.Contains(out, "is writable") {
		t.Errorf("with the node stopped: exit status %d, output:\n%s", status, out)
	}
}
