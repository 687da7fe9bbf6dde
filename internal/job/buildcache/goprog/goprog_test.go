package goprog

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// With an argument that is no flag, the test binary is the GOCACHEPROG of a real go command.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && !strings.HasPrefix(os.Args[1], "-") {
		if err := Serve(context.Background(), Config{Dir: os.Args[1], URL: os.Args[2], Token: "token"}, os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	m.Run()
}

// server is a cache server that can cut its responses short.
type server struct {
	mu       sync.Mutex
	entries  map[string][]byte
	truncate bool
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	entry, found := s.entries[r.URL.Path]
	switch {
	case err != nil || r.Header.Get("Authorization") != "Bearer token":
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodPut:
		s.entries[r.URL.Path] = body
	case !found:
		w.WriteHeader(http.StatusNotFound)
	default:
		w.Header().Set("Content-Length", strconv.Itoa(len(entry)))
		if s.truncate {
			entry = entry[:len(entry)-1]
		}
		_, _ = w.Write(entry)
	}
}

func TestRealGo(t *testing.T) {
	project, cache := t.TempDir(), &server{entries: make(map[string][]byte)}
	for name, text := range map[string]string{ // the constant makes the archive span several chunks
		"go.mod": "module example.com/p\n", "p.go": "package p\nconst Text = `" + strings.Repeat("x", 3*chunkSize) + "`\n",
	} {
		if err := os.WriteFile(filepath.Join(project, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	remote := httptest.NewServer(cache)
	defer remote.Close()
	var first []byte
	build := func(what, dir string, wantCompile bool) {
		t.Helper()
		output := filepath.Join(t.TempDir(), "p.a")
		cmd := exec.CommandContext(t.Context(), "go", "build", "-v", "-o", output, ".")
		cmd.Dir = project
		cmd.Env = append(os.Environ(), "GOFLAGS=", "GORACE=atexit_sleep_ms=0",
			Variable+"="+CommandLine([]string{os.Args[0], dir, remote.URL}))
		out, err := cmd.CombinedOutput()
		if compiled := strings.Contains(string(out), "example.com/p"); err != nil || compiled != wantCompile {
			t.Fatalf("%s: error %v, output %q", what, err, out)
		}
		archive, err := os.ReadFile(output)
		if first == nil {
			first = archive
		}
		if err != nil || string(archive) != string(first) {
			t.Fatalf("%s: the archive differs, error %v", what, err)
		}
	}
	dir := filepath.Join(t.TempDir(), "it's a directory")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	build("first build", dir, true)
	build("another job", t.TempDir(), false)
	cache.mu.Lock()
	cache.truncate = true
	cache.mu.Unlock()
	build("truncated responses", t.TempDir(), true)
	remote.Close()
	build("the first job, without a server", dir, false)
	build("another job, without a server", t.TempDir(), true)
}
