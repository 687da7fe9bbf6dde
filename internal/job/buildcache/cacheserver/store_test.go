package cacheserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
)

// faults are the ways in which a mapStore fails.
type faults struct {
	full bool // Put fails without reading
	// failAt makes the bodies of Get fail after this many bytes, if it is not 0.
	failAt int
	// unreadable makes Get miss the keys with this prefix, although Has finds them.
	unreadable string
}

// counts are the calls of a mapStore.
type counts struct{ hits, misses, puts int }

// mapStore is a Store in memory. Its keys are TOOL/KEY.
type mapStore struct {
	mu      sync.Mutex
	entries map[string][]byte
	faults  faults
	counts  counts
}

func newStore() *mapStore { return &mapStore{entries: make(map[string][]byte)} }

func (s *mapStore) Get(_ context.Context, tool, key string) (io.ReadCloser, int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, found := s.entries[tool+"/"+key]
	if !found || s.faults.unreadable != "" && strings.HasPrefix(key, s.faults.unreadable) {
		s.counts.misses++
		return nil, 0, false
	}
	s.counts.hits++
	var body io.Reader = bytes.NewReader(data)
	if at := s.faults.failAt; at > 0 && at < len(data) {
		body = io.MultiReader(bytes.NewReader(data[:at]), iotest.ErrReader(errors.New("read error")))
	}
	return io.NopCloser(body), int64(len(data)), true
}

func (s *mapStore) GetFile(ctx context.Context, tool, key string, _ bool) (io.ReadCloser, int64, string, bool) {
	body, size, found := s.Get(ctx, tool, key)
	return body, size, "", found
}

func (s *mapStore) Has(_ context.Context, tool, key string) (int64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, found := s.entries[tool+"/"+key]
	return int64(len(data)), found
}

func (s *mapStore) Put(tool, key string, body io.Reader) error {
	s.mu.Lock()
	full := s.faults.full
	s.mu.Unlock()
	if full {
		return errors.New("the cache is full")
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries[tool+"/"+key] = data
	s.counts.puts++
	return nil
}

// with returns a copy of the store that has the faults, and lacks the entries with the prefix lost.
func (s *mapStore) with(f faults, lost string) *mapStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := maps.Clone(s.entries)
	maps.DeleteFunc(entries, func(key string, _ []byte) bool { return lost != "" && strings.HasPrefix(key, lost) })
	return &mapStore{entries: entries, faults: f}
}

func (s *mapStore) count() counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}

// job is a server with a client.
type job struct {
	*Server
	t      *testing.T
	client *http.Client
	masked []string
}

func startJob(t *testing.T, store Store, tools ...string) *job {
	t.Helper()
	j := &job{t: t, client: &http.Client{Transport: &http.Transport{}}}
	mask := func(values ...string) { j.masked = append(j.masked, values...) }
	server, err := Start(t.Context(), Config{Store: store, Tools: tools, Dir: t.TempDir(), Mask: mask})
	must(t, err)
	t.Cleanup(server.Close)
	j.Server = server
	return j
}

// response is a response with its whole body.
type response struct {
	*http.Response
	body string
	err  error // of reading the body
}

// do sends a request with the token. headers are pairs of a name and a value.
func (j *job) do(method, path, body string, headers ...string) response {
	j.t.Helper()
	r, err := http.NewRequestWithContext(j.t.Context(), method, j.http.URL()+path, strings.NewReader(body))
	must(j.t, err)
	r.Header.Set("Authorization", "Bearer "+j.token)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := j.client.Do(r)
	must(j.t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	return response{resp, string(data), err}
}

// want sends a request, and checks the status.
func (j *job) want(status int, method, path, body string, headers ...string) response {
	j.t.Helper()
	resp := j.do(method, path, body, headers...)
	if resp.StatusCode != status || resp.err != nil {
		j.t.Fatalf("%s %s: status %d, body %.200q, error %v; want %d",
			method, path, resp.StatusCode, resp.body, resp.err, status)
	}
	return resp
}

// lookup returns a getenv for a list of variables.
func lookup(env []string) func(string) string {
	return func(name string) string {
		for _, entry := range env {
			if value, ok := strings.CutPrefix(entry, name+"="); ok {
				return value
			}
		}
		return ""
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
