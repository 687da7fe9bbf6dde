package checkout

import (
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func openWithEnv(t *testing.T, env map[string]string) *Mirrors {
	t.Helper()
	env["PATH"] = os.Getenv("PATH")
	return open(t, func(c *Config) {
		c.Protocols, c.Env = []string{"http", "https"}, Environment(func(name string) string { return env[name] })
	})
}

func TestProxyVariables(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	c.CloneURL = serve(t, root, nil).URL + "/api.git"
	var proxied atomic.Int64
	proxy := serve(t, root, countFetches(&proxied)).URL
	for _, test := range []struct {
		env  map[string]string
		want int64
	}{
		{map[string]string{"http_proxy": proxy}, 1},
		{map[string]string{"HTTP_PROXY": proxy}, 1},
		{map[string]string{"ALL_PROXY": proxy}, 1},
		{map[string]string{"http_proxy": proxy, "NO_PROXY": "127.0.0.1"}, 0},
	} {
		ensure(t, openWithEnv(t, test.env), c)
		if got := proxied.Swap(0); got != test.want {
			t.Errorf("%v: %d fetches through the proxy, want %d", test.env, got, test.want)
		}
	}
}

func TestCAVariables(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	backend := serve(t, root, nil).Config.Handler
	server := httptest.NewUnstartedServer(backend)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	c.CloneURL = server.URL + "/api.git"
	ca := filepath.Join(t.TempDir(), "ca.pem")
	write(t, ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), 0o644)

	err := openWithEnv(t, map[string]string{}).Ensure(t.Context(), c)
	if !isPermanent(err) || !strings.Contains(err.Error(), "SSL_CERT_FILE") {
		t.Errorf("an unknown CA: want a permanent error that names the variable, got %v", err)
	}
	for _, name := range []string{"SSL_CERT_FILE", "ssl_cert_file", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO"} {
		if err := openWithEnv(t, map[string]string{name: ca}).Ensure(t.Context(), c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
