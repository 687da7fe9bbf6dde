package checkout

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

const user, secret = "bot", "hunter2/+x"

var basic = base64.StdEncoding.EncodeToString([]byte(user + ":" + secret))

// authFilter admits only requests with the right credentials, and records every Authorization header.
type authFilter struct {
	mu   sync.Mutex
	seen []string // Authorization headers
}

func (auth *authFilter) filter(w http.ResponseWriter, r *http.Request, next http.Handler) {
	header := r.Header.Get("Authorization")
	auth.mu.Lock()
	auth.seen = append(auth.seen, header)
	auth.mu.Unlock()
	if header != "Basic "+basic {
		w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
		http.Error(w, "no entry for "+header, http.StatusUnauthorized)
		return
	}
	next.ServeHTTP(w, r)
}

// commandLines returns the command lines of all processes that mention the URL.
func commandLines(t *testing.T, url string) (lines []string) {
	t.Helper()
	paths, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Error(err)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path) // the process may have exited
		if err == nil && bytes.Contains(data, []byte(url)) {
			lines = append(lines, string(bytes.ReplaceAll(data, []byte{0}, []byte(" "))))
		}
	}
	return lines
}

func TestCredentials(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	sha := o.commit("refs/heads/main", files{"a": "1"})
	auth := &authFilter{}
	var lines []string
	var url string
	server := serve(t, root, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		auth.mu.Lock()
		lines = append(lines, commandLines(t, url)...)
		auth.mu.Unlock()
		auth.filter(w, r, next)
	})
	url = server.URL
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = url + "/api.git"

	err := open(t).Ensure(context.Background(), c)
	if !errors.Is(err, ErrAuth) {
		t.Errorf("without credentials: want ErrAuth, got %v", err)
	}
	wrong := open(t, func(cfg *Config) {
		cfg.Credentials = func(string) (string, string, bool) { return user, "wr0ng-secret", true }
	})
	err = wrong.Ensure(context.Background(), c)
	if !errors.Is(err, ErrAuth) || strings.Contains(err.Error(), "wr0ng-secret") {
		t.Errorf("with wrong credentials: want ErrAuth without the secret, got %v", err)
	}

	lines = nil
	var requested []string
	s := open(t, func(cfg *Config) {
		cfg.Credentials = func(url string) (string, string, bool) {
			requested = append(requested, url)
			return user, secret, true
		}
	})
	dir := newWorkspace(t, s, c, defaultClone)
	if len(requested) == 0 || requested[0] != c.CloneURL {
		t.Errorf("credentials were requested for %v, want the clone URL", requested)
	}
	if len(lines) == 0 {
		t.Error("no process mentioned the URL, so the command line check proves nothing")
	}
	for _, line := range lines {
		if strings.Contains(line, secret) || strings.Contains(line, basic) {
			t.Errorf("a command line contains the secret: %s", line)
		}
	}
	for _, tree := range []string{dir, s.cfg.Dir} { // no file may contain the secret either
		if err := filepath.WalkDir(tree, func(path string, d os.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				if data := read(t, path); strings.Contains(data, secret) || strings.Contains(data, basic) {
					t.Errorf("%s contains the secret", path)
				}
			}
			return err
		}); err != nil {
			t.Error(err)
		}
	}
}

// A redirect to another server is not followed, so that server never sees the credentials.
func TestRedirectToAnotherHost(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	o := originAt(t, root, "api.git", "sha1")
	sha := o.commit("refs/heads/main", files{"a": "1"})
	other := &authFilter{}
	elsewhere := serve(t, root, other.filter)
	first := serve(t, root, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		http.Redirect(w, r, elsewhere.URL+r.URL.String(), http.StatusFound)
	})
	s := open(t, func(cfg *Config) {
		cfg.Credentials = func(string) (string, string, bool) { return user, secret, true }
	})
	c := o.commitAt(sha, "refs/heads/main")
	c.CloneURL = first.URL + "/api.git"
	if err := s.Ensure(context.Background(), c); err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("want an error without the secret, got %v", err)
	}
	if len(other.seen) > 0 {
		t.Errorf("the other server received requests with the headers %v", other.seen)
	}
}

// The Authorization header is scoped to one scheme, host and port, even if a git process contacts several.
func TestCredentialsAreScopedToOneHost(t *testing.T) {
	t.Parallel()
	auth := &authFilter{}
	root := t.TempDir()
	elsewhere := serve(t, root, auth.filter)
	s := open(t, func(cfg *Config) {
		cfg.Credentials = func(string) (string, string, bool) { return user, secret, true }
	})
	c := fsm.Commit{Repo: "a", CloneURL: "file://" + newOrigin(t).dir, SHA: strings.Repeat("ab", 20)}
	m := mirrorOf(t, s, c)
	if err := m.initialize(); err != nil {
		t.Fatal(err)
	}
	credentialed := remote{url: "http://127.0.0.1:1/api.git", scheme: "http", host: "127.0.0.1:1", path: "/api.git"}
	err := s.git.run(context.Background(), invocation{gitDir: m.dir, remote: &credentialed}, "ls-remote", "--end-of-options",
		elsewhere.URL+"/api.git")
	if !errors.Is(err, ErrAuth) {
		t.Errorf("want ErrAuth, got %v", err)
	}
	if len(auth.seen) == 0 {
		t.Error("the other server received no request, so the test proves nothing")
	}
	for _, header := range auth.seen {
		if header != "" {
			t.Errorf("another host received the header %q", header)
		}
	}
}

func TestRedact(t *testing.T) {
	got := redact("fatal: unable to access 'https://u:p/w@h/x': "+secret+" "+basic, secret, basic)
	for _, word := range []string{"u:p", "p/w", secret, basic} {
		if strings.Contains(got, word) {
			t.Errorf("%q contains %q", got, word)
		}
	}
}
