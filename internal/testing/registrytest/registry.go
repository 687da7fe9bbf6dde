// Package registrytest is so much of an image registry as an engine asks for, on loopback,
// where engines want no TLS, for tests: one small image under any name, for everybody or
// for those who know the password.
package registrytest

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/image"
	docker "github.com/docker/docker/client"
)

// Users are those who may pull, where there is a password.
var Users = []string{"ci", "cd"}

// Server is a registry.
type Server struct {
	Host string // as it stands before an image's name

	password string
	blobs    map[string][]byte // by digest
	manifest []byte
	gate     chan struct{}
	open     func()
	drips    atomic.Bool

	mu     sync.Mutex
	layers int
	askers []string
}

// New serves an image of a static shell, different from all others, until the test ends;
// then the engine forgets it. An empty password lets everybody in. Its layer is not
// given before Open.
func New(t testing.TB, password string) *Server {
	t.Helper()
	s := &Server{password: password, gate: make(chan struct{})}
	s.open = sync.OnceFunc(func() { close(s.gate) })
	if err := s.build(); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s)
	s.Host = strings.TrimPrefix(server.URL, "http://")
	t.Cleanup(func() {
		s.Open()
		server.Close()
		if err := s.forget(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

const manifestType = "application/vnd.docker.distribution.manifest.v2+json"

func (s *Server) build() error {
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		return fmt.Errorf("%w: run scripts/deps.sh busybox", err)
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, f := range []struct {
		name string
		data []byte
	}{{"bin/", nil}, {"bin/sh", busybox}, {"unique", []byte(rand.Text())}} {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: 0o755, Size: int64(len(f.data))}); err != nil {
			return err
		}
		if _, err := w.Write(f.data); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	config := fmt.Appendf(nil, `{"architecture":%q,"os":"linux","config":{"Env":["PATH=/bin"]},"rootfs":{"type":"layers","diff_ids":[%q]}}`,
		runtime.GOARCH, digest(layer.Bytes()))
	s.manifest = fmt.Appendf(nil, `{"schemaVersion":2,"mediaType":%q,"config":{"mediaType":"application/vnd.docker.container.image.v1+json","size":%d,"digest":%q},
		"layers":[{"mediaType":"application/vnd.docker.image.rootfs.diff.tar","size":%d,"digest":%q}]}`,
		manifestType, len(config), digest(config), layer.Len(), digest(layer.Bytes()))
	s.blobs = map[string][]byte{digest(layer.Bytes()): layer.Bytes(), digest(config): config}
	return nil
}

// forget removes what the engine still has of it.
func (s *Server) forget() error {
	ctx := context.Background() // the test's has ended
	c, err := docker.NewClientWithOpts(docker.FromEnv, docker.WithAPIVersionNegotiation())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	found, err := c.ImageList(ctx, image.ListOptions{})
	if err != nil {
		return err
	}
	for _, i := range found {
		if !slices.ContainsFunc(append(i.RepoTags, i.RepoDigests...), func(n string) bool { return strings.HasPrefix(n, s.Host+"/") }) {
			continue
		}
		if _, err := c.ImageRemove(ctx, i.ID, image.RemoveOptions{Force: true}); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	user, password, _ := r.BasicAuth()
	if s.password != "" && (!slices.Contains(Users, user) || password != s.password) {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	parts := strings.Split(r.URL.Path, "/")
	kind, id := parts[max(len(parts)-2, 0)], parts[len(parts)-1]
	switch {
	case r.URL.Path == "/v2/":
	case kind == "manifests":
		s.mu.Lock()
		s.askers = append(s.askers, user)
		s.mu.Unlock()
		w.Header().Set("Content-Type", manifestType)
		w.Header().Set("Docker-Content-Digest", digest(s.manifest))
		_, _ = w.Write(s.manifest)
	case kind == "blobs" && s.blobs[id] != nil:
		if len(s.blobs[id]) > 10_000 {
			s.mu.Lock()
			s.layers++
			s.mu.Unlock()
			s.give(w, s.blobs[id])
			return
		}
		_, _ = w.Write(s.blobs[id])
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// give gives the layer once the gate is open, or drop by drop until then.
func (s *Server) give(w http.ResponseWriter, layer []byte) {
	w.Header().Set("Content-Length", strconv.Itoa(len(layer)))
	drop := len(layer)/80 + 1 // engines tell of each hundredth
	for s.drips.Load() && len(layer) > drop {
		if _, err := w.Write(layer[:drop]); err != nil {
			return
		}
		layer = layer[drop:]
		_ = http.NewResponseController(w).Flush()
		select {
		case <-s.gate:
			s.drips.Store(false)
		case <-time.After(100 * time.Millisecond):
		}
	}
	<-s.gate
	_, _ = w.Write(layer)
}

// Drip has the layer come slowly until Open, so that engines tell how far it is.
func (s *Server) Drip() { s.drips.Store(true) }

// Open lets those go on who wait for the layer.
func (s *Server) Open() { s.open() }

// Layers is how often the layer was asked for.
func (s *Server) Layers() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.layers
}

// Askers are who asked for the manifest, one after the other.
func (s *Server) Askers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Compact(slices.Clone(s.askers))
}
