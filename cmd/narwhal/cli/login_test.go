package cli

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// tokenServer accepts the tokens that start with nwa_, and names the caller after the token.
type tokenServer struct {
	*httptest.Server
	mu     sync.Mutex
	tokens []string
}

func newTokenServer(t *testing.T, start func(*httptest.Server)) *tokenServer {
	s := &tokenServer{}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		if token != "" {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.tokens = append(s.tokens, token)
		}
		if !strings.HasPrefix(token, "nwa_") {
			w.WriteHeader(http.StatusUnauthorized)
			_ = json.NewEncoder(w).Encode(api.Problem{Code: api.CodeUnauthorized, Detail: "unknown token"})
			return
		}
		_ = json.NewEncoder(w).Encode(api.Identity{Name: token, Role: "reader"})
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(s.Server)
	t.Cleanup(s.Close)
	return s
}

func (s *tokenServer) wantNoToken(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tokens) > 0 {
		t.Errorf("%s received the tokens %q", s.URL, s.tokens)
	}
}

// isolateConfig gives the test an empty configuration directory and no connection variables.
func isolateConfig(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "narwhal")
	t.Setenv("NARWHAL_CONFIG_DIR", dir)
	for _, name := range []string{"ADDR", "TOKEN", "TOKEN_FILE", "DATA_DIR", "CONTEXT", "CA_FILE"} {
		t.Setenv("NARWHAL_"+name, "")
	}
	return dir
}

// runWithInput runs a client command and returns its standard output.
func runWithInput(t *testing.T, stdin string, args ...string) (string, error) {
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(Commands("test")...)
	var out strings.Builder
	root.SetArgs(args)
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&out)
	root.SetErr(io.Discard)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

func mustRunWithInput(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, err := runWithInput(t, stdin, args...)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return out
}

func wantCommandError(t *testing.T, want, stdin string, args ...string) {
	t.Helper()
	if _, err := runWithInput(t, stdin, args...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%q: error %v, want one with %q", args, err, want)
	}
}

func wantIdentity(t *testing.T, want string, args ...string) {
	t.Helper()
	args = append([]string{"whoami", "--template", "{{.name}} {{index .addrs 0}}"}, args...)
	if got := strings.TrimSpace(mustRunWithInput(t, "", args...)); got != want {
		t.Errorf("%q printed %q, want %q", args, got, want)
	}
}

func TestLoginAndContexts(t *testing.T) {
	dir := isolateConfig(t)
	a, b := newTokenServer(t, (*httptest.Server).Start), newTokenServer(t, (*httptest.Server).Start)
	mustRunWithInput(t, "\ufeffnwa_a\r\n", "login", a.URL+"/", "--context", "a")
	mustRunWithInput(t, "nwa_b", "login", b.URL, "--context", "b")
	wantCommandError(t, "login failed", "wrong", "login", b.URL)
	wantIdentity(t, "nwa_b "+b.URL)
	wantIdentity(t, "nwa_a "+a.URL, "--context", "a")
	wantIdentity(t, "nwa_a "+a.URL, "--addr", a.URL)
	wantIdentity(t, "nwa_flag "+b.URL, "--token", "nwa_flag")

	mustRunWithInput(t, "", "context", "use", "a")
	wantCommandError(t, "the contexts are a, b", "", "context", "use", "c")
	wantIdentity(t, "nwa_a "+a.URL)
	if list := mustRunWithInput(t, "", "context", "list", "--json"); strings.Contains(list, "nwa_") ||
		!strings.Contains(list, b.URL) {
		t.Errorf("the list has a token or lacks a context:\n%s", list)
	}
	info, err := os.Stat(filepath.Join(dir, contexts.FileName))
	if err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("contexts file: %v, %v; want mode 0600", info, err)
	}

	mustRunWithInput(t, "", "logout")
	wantCommandError(t, "no current context", "", "logout")
	if data, _ := os.ReadFile(filepath.Join(dir, contexts.FileName)); strings.Contains(string(data), "nwa_a") {
		t.Error("logout left the token in the file")
	}
	t.Setenv("NARWHAL_CONTEXT", "b")
	t.Setenv("NARWHAL_TOKEN", "nwa_env")
	wantIdentity(t, "nwa_env "+b.URL)
}

func TestContextTokenIsNotSentToAnotherAddress(t *testing.T) {
	isolateConfig(t)
	own, other := newTokenServer(t, (*httptest.Server).Start), newTokenServer(t, (*httptest.Server).Start)
	mustRunWithInput(t, "nwa_own", "login", own.URL, "--context", "own")
	empty := t.TempDir()
	wantCommandError(t, "no API token", "", "whoami", "--addr", own.URL, "--data-dir", empty)
	wantCommandError(t, "context own is for", "", "whoami", "--addr", other.URL, "--context", "own")
	for _, addrs := range []string{other.URL, other.URL + "," + own.URL, own.URL + "/other"} {
		var r remote
		cmd := r.command(&cobra.Command{Use: "whoami"}, nil)
		r.dataDir = empty // not through the flag, which by itself disables contexts
		t.Setenv("NARWHAL_ADDR", addrs)
		if err := r.connect(cmd); err == nil || !strings.Contains(err.Error(), "no API token") {
			t.Errorf("NARWHAL_ADDR=%s: error %v, want no token", addrs, err)
		}
	}
	other.wantNoToken(t)
}

func TestLoginPinsCA(t *testing.T) {
	isolateConfig(t)
	s := newTokenServer(t, (*httptest.Server).StartTLS)
	fingerprint := string(tlstrust.FingerprintOf(s.Certificate().Raw))
	wantCommandError(t, "--ca-fingerprint "+fingerprint, "nwa_a", "login", s.URL)
	wantCommandError(t, "--ca-file", "nwa_a", "login", s.URL)
	wantCommandError(t, "was not sent", "nwa_a", "login", s.URL, "--ca-fingerprint", strings.Repeat("ab", 32))
	wantCommandError(t, "hexadecimal", "nwa_a", "login", s.URL, "--ca-fingerprint", fingerprint[:15])
	wantCommandError(t, "narwhal login", "", "whoami", "--addr", s.URL, "--token", "nwa_a")
	s.wantNoToken(t)

	mustRunWithInput(t, "nwa_a", "login", s.URL, "--ca-fingerprint", strings.ToUpper(fingerprint))
	wantIdentity(t, "nwa_a "+s.URL)
	mustRunWithInput(t, "nwa_b", "login", strings.TrimPrefix(s.URL, "https://")) // keeps the pin
	wantIdentity(t, "nwa_b "+s.URL)

	mustRunWithInput(t, "", "logout")
	file := filepath.Join(t.TempDir(), "ca.pem")
	text := "\ufeff" + strings.ReplaceAll(tlstrust.Encode(s.Certificate().Raw), "\n", "\r\n")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	wantIdentity(t, "nwa_c "+s.URL, "--addr", s.URL, "--token", "nwa_c", "--ca-file", file)
	mustRunWithInput(t, "nwa_d", "login", s.URL, "--ca-file", file)
	wantIdentity(t, "nwa_d "+s.URL)
}

func TestLoginRejectsBadInput(t *testing.T) {
	dir := isolateConfig(t)
	s := newTokenServer(t, (*httptest.Server).Start)
	host := strings.TrimPrefix(s.URL, "http://")
	wantCommandError(t, "invalid URL", "nwa_a", "login", "ftp://"+host)
	wantCommandError(t, "invalid URL", "nwa_a", "login", "http://user:password@"+host)
	wantCommandError(t, "does not serve HTTPS", "nwa_a", "login", host)
	wantCommandError(t, "cannot be pinned", "nwa_a", "login", s.URL, "--ca-fingerprint", strings.Repeat("ab", 32))
	wantCommandError(t, "--context", "nwa_a", "login", s.URL, "--context", "a b")
	wantCommandError(t, "empty", "\n", "login", s.URL)
	wantCommandError(t, "malformed", "nwa_a b\n", "login", s.URL)
	s.wantNoToken(t)

	mustRunWithInput(t, "nwa_a", "login", s.URL)
	if err := os.WriteFile(filepath.Join(dir, contexts.FileName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantCommandError(t, contexts.FileName, "", "whoami", "--addr", s.URL)
	wantIdentity(t, "nwa_b "+s.URL, "--addr", s.URL, "--token", "nwa_b")
}
