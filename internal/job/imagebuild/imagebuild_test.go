package imagebuild

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/codepr/narwhal/internal/job/registry"
)

func TestNamespaceAdvice(t *testing.T) {
	const label, restricted = "self/attr/current", "sys/kernel/apparmor_restrict_unprivileged_userns"
	for want, files := range map[string]map[string]string{
		"user.max_user_namespaces":           {"sys/user/max_user_namespaces": "0\n", label: "docker-default (enforce)\n"},
		"kernel.unprivileged_userns_clone=1": {"sys/kernel/unprivileged_userns_clone": "0\n"},
		"apparmor.sh install":                {label: "docker-default (enforce)\n", restricted: "1\n"},
		"profile custom forbids":             {label: "custom (enforce)\n"},
		"unprivileged_userns=0":              {label: "unconfined\n", restricted: "1\n"},
		"SELinux":                            {label: "system_u:system_r:container_t:s0:c1,c2\x00"},
		"CONFIG_USER_NS":                     {"sys/user/max_user_namespaces": "15000\n"},
	} {
		proc := make(fstest.MapFS)
		for name, text := range files {
			proc[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := namespaceAdvice(proc); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", files, got, want)
		}
	}
}

func noVariables(string) string { return "" }

// startWith starts a local registry whose proxy uses cfg. It returns the registry's URL and its store's directory.
func startWith(t *testing.T, cfg *Config) (url, dir string) {
	t.Helper()
	dir = t.TempDir()
	layers, err := openStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(layers.close)
	remote := newRegistries(cfg, noVariables)
	t.Cleanup(remote.Close)
	local, err := startLocalRegistry(layers, &proxy{registries: remote, logf: t.Logf})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(local.stop)
	return "http://" + local.address + "/v2/", dir
}

func send(t *testing.T, method, url string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(data)
}

// tokenRegistry is a registry with token authentication, which redirects downloads to a storage server.
type tokenRegistry struct {
	host string

	mu       sync.Mutex
	requests []string // the authenticated ones, and the scopes of tokens
}

func newTokenRegistry(t *testing.T) *tokenRegistry {
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "blob"+r.Header.Get("Authorization"))
	}))
	t.Cleanup(storage.Close)
	registry := &tokenRegistry{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		registry.mu.Lock()
		defer registry.mu.Unlock()
		switch _, password, _ := r.BasicAuth(); {
		case r.URL.Path == "/token" && password == "hunter2":
			registry.requests = append(registry.requests, r.URL.Query().Get("scope"))
			_, _ = io.WriteString(w, `{"token": "t"}`)
		case r.Header.Get("Authorization") != "Bearer t":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token",service="test"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			registry.requests = append(registry.requests, r.Method+" "+r.URL.Path)
			http.Redirect(w, r, storage.URL, http.StatusTemporaryRedirect)
		}
	}))
	t.Cleanup(server.Close)
	registry.host = server.Listener.Addr().String()
	return registry
}

func (r *tokenRegistry) seen() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.requests)
}

func (r *tokenRegistry) config(insecure ...string) *Config {
	return &Config{Access: registry.Access{
		Logins: map[string]registry.Login{r.host: {Username: "ci", Password: "hunter2"}}, Insecure: insecure,
	}}
}

func TestProxyOnlyReads(t *testing.T) {
	registry := newTokenRegistry(t)
	url, _ := startWith(t, registry.config(registry.host))
	url += proxyPath + "/" + pathOfHost(registry.host)
	if status, body := send(t, http.MethodGet, url+"/acme/api/blobs/sha256:00"); status != http.StatusOK || body != "blob" {
		t.Errorf("a download gave %d, %q", status, body)
	}
	for _, request := range []string{
		"PUT /acme/api/manifests/1", "DELETE /acme/api/manifests/1", "POST /acme/api/blobs/uploads/",
		"GET /acme/api/tags/list", "GET /_catalog", "GET /%2e%2e/token/blobs/x", "GET x/acme/api/blobs/sha256:00",
	} {
		method, path, _ := strings.Cut(request, " ")
		if status, _ := send(t, method, url+path); status < http.StatusBadRequest {
			t.Errorf("%s gave %d", request, status)
		}
	}
	if got := registry.seen(); !slices.Equal(got, []string{"repository:acme/api:pull", "GET /v2/acme/api/blobs/sha256:00"}) {
		t.Errorf("the registry received %q", got)
	}
}

// The library would use plain HTTP for this address on its own.
func TestNoCredentialsOverPlainHTTP(t *testing.T) {
	registry := newTokenRegistry(t)
	url, _ := startWith(t, registry.config())
	_, body := send(t, http.MethodGet, url+proxyPath+"/"+pathOfHost(registry.host)+"/api/manifests/1")
	if !strings.Contains(body, "--insecure-registry") || len(registry.seen()) > 0 {
		t.Errorf("got %q, and the registry received %q", body, registry.seen())
	}
}

func TestStoreFollowsNoLinkOutside(t *testing.T) {
	url, dir := startWith(t, &Config{})
	outside := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(outside, []byte("private"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(dir, blobFile("sha256:00"))); err != nil {
		t.Fatal(err)
	}
	if status, body := send(t, http.MethodGet, url+storePath+"/x/blobs/sha256:00"); status == http.StatusOK {
		t.Errorf("got %q", body)
	}
}
