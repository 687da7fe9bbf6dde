package goprog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/internal/job/buildcache"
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
	files    string // if not empty, it writes the outputs into this directory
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
	case s.files != "" && r.Header.Get(buildcache.AcceptFile) != "":
		path := filepath.Join(s.files, filepath.Base(r.URL.Path))
		if os.WriteFile(path, entry[buildcache.GoHeaderSize:], 0o600) == nil {
			w.Header().Set(buildcache.File, url.QueryEscape(path))
			_, _ = w.Write(entry[:buildcache.GoHeaderSize])
		}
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
		if err := Prepare(dir, what); err != nil {
			t.Fatal(err)
		}
		output := filepath.Join(t.TempDir(), "p.a")
		cmd := exec.CommandContext(t.Context(), "go", "build", "-v", "-o", output, ".")
		cmd.Dir = project
		cmd.Env = append(os.Environ(), "GOFLAGS=", "GORACE=atexit_sleep_ms=0",
			Variable+"="+CommandLine([]string{os.Args[0], dir, remote.URL}))
		out, err := cmd.CombinedOutput()
		if compiled := strings.Contains(string(out), "example.com/p"); err != nil || compiled != wantCompile {
			t.Fatalf("%s: error %v, output %q", what, err, out)
		}
		if _, err := os.Readlink(output); err == nil {
			t.Fatalf("%s: the archive is a link", what)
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
	cache.files = filepath.Join(dir, "100% of files")
	cache.mu.Unlock()
	withFiles := t.TempDir()
	for _, what := range []string{"files of the server", "the same job, after they are deleted"} {
		if err := os.Mkdir(cache.files, 0o700); err != nil {
			t.Fatal(err)
		}
		build(what, withFiles, false)
		if err := os.RemoveAll(cache.files); err != nil {
			t.Fatal(err)
		}
	}

	cache.mu.Lock()
	cache.files = ""
	cache.truncate = true
	cache.mu.Unlock()
	build("truncated responses", t.TempDir(), true)
	remote.Close()
	build("the first job, without a server", dir, false)
	build("another job, without a server", t.TempDir(), true)
}

func TestOnlyJobsOfOneNameShareTestOutcomes(t *testing.T) {
	remote := httptest.NewServer(&server{entries: make(map[string][]byte)})
	defer remote.Close()
	send := func(job string, r request, body []byte) (last response) {
		t.Helper()
		var in, out bytes.Buffer
		cfg, encoder := Config{Dir: t.TempDir(), URL: remote.URL, Token: "token"}, json.NewEncoder(&in)
		err := errors.Join(Prepare(cfg.Dir, job), encoder.Encode(r))
		if len(body) > 0 {
			err = errors.Join(err, encoder.Encode(body))
		}
		err = errors.Join(err, Serve(t.Context(), cfg, &in, &out))
		for line := range bytes.Lines(out.Bytes()) {
			err = errors.Join(err, json.Unmarshal(line, &last))
		}
		if err != nil || last.ID != r.ID || last.Err != "" {
			t.Fatalf("%s: response %+v, error %v", r.Command, last, err)
		}
		return last
	}
	for text, shared := range map[string]bool{
		"ok  \tm/db\t0.1s\n": false,
		strings.Repeat("log\n", maxSummary) + "ok  \tm/db\t0.1s\n": false,
		"mode: set\nm/db/db.go:1.1,2.2 1 1\n":                      false,
		"!<arch>\nok  \t\n":                                        true,
		"ok  \tm/db\t0.1s\nwarning\n":                              true,
		"":                                                         true,
	} {
		id := sha256.Sum256([]byte(text))
		put := request{ID: 1, Command: "put", ActionID: id[:], OutputID: id[:], BodySize: int64(len(text))}
		send("test (postgres)", put, []byte(text))
		for job, want := range map[string]bool{"test (postgres)": true, "test (mysql)": shared} {
			got := send(job, request{ID: 1, Command: "get", ActionID: id[:]}, nil)
			if got.Miss == want || want && got.Size != put.BodySize {
				t.Errorf("%s gets %+v for %.30q, want a hit: %t", job, got, text, want)
			}
		}
	}
}
