// Package registrytest serves an image registry for tests, on loopback, where Docker does not require TLS. The
// registry has one small image, which it serves under every name. The protocol is implemented by
// go-containerregistry; this package adds basic authentication, request counters and a way to stall pulls.
package registrytest

import (
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// Users lists the user names that may pull from a registry that has a password.
var Users = []string{"ci", "cd"}

// Server is an image registry.
type Server struct {
	Host string // host:port, the first component of an image name

	registry    http.Handler
	password    string
	layerDigest string
	released    chan struct{} // layer downloads cannot complete until it is closed
	release     func()
	trickle     atomic.Bool

	mu            sync.Mutex
	layerRequests int
	manifestUsers []string
}

// New serves a unique image with a static shell until the test ends, and then removes the image from the Docker
// daemon. If password is empty, anonymous pulls are allowed. Downloads of the layer block until Release is called.
func New(t testing.TB, password string) *Server {
	t.Helper()
	needs.Packages(t, "busybox")
	s := &Server{
		registry: registry.New(registry.Logger(log.New(io.Discard, "", 0))),
		password: password,
		released: make(chan struct{}),
	}
	s.release = sync.OnceFunc(func() { close(s.released) })
	layer, err := pushImage(s.registry)
	if err != nil {
		t.Fatal(err)
	}
	s.layerDigest = layer.String()
	server := httptest.NewServer(s)
	s.Host = strings.TrimPrefix(server.URL, "http://")
	t.Cleanup(func() {
		s.Release()
		server.Close()
		if err := removePulledImages(s.Host); err != nil {
			t.Error(err)
		}
	})
	return s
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
	switch dir, reference := path.Split(r.URL.Path); {
	case strings.HasSuffix(dir, "/manifests/"):
		s.mu.Lock()
		s.manifestUsers = append(s.manifestUsers, user)
		s.mu.Unlock()
		r = r.Clone(r.Context())
		r.URL.Path = manifestPath
		s.registry.ServeHTTP(w, r)
	case reference == s.layerDigest:
		s.mu.Lock()
		s.layerRequests++
		s.mu.Unlock()
		s.serveLayer(w, r)
	default:
		s.registry.ServeHTTP(w, r)
	}
}

// serveLayer holds back the registry's response until the layer is released. In trickle mode it sends all but the
// last chunk slowly in the meantime.
func (s *Server) serveLayer(w http.ResponseWriter, r *http.Request) {
	resp := httptest.NewRecorder()
	s.registry.ServeHTTP(resp, r)
	maps.Copy(w.Header(), resp.Header())
	w.WriteHeader(resp.Code)
	chunk := resp.Body.Len()/80 + 1 // Docker reports progress after each 1%
	for s.trickle.Load() && resp.Body.Len() > chunk {
		if _, err := w.Write(resp.Body.Next(chunk)); err != nil {
			return
		}
		_ = http.NewResponseController(w).Flush()
		select {
		case <-s.released:
			s.trickle.Store(false)
		case <-time.After(100 * time.Millisecond):
		}
	}
	<-s.released
	_, _ = w.Write(resp.Body.Bytes())
}

// Trickle sends the layer slowly until Release is called, so that Docker reports progress.
func (s *Server) Trickle() { s.trickle.Store(true) }

// Release lets current and future downloads of the layer complete.
func (s *Server) Release() { s.release() }

// LayerRequests returns the number of requests for the layer.
func (s *Server) LayerRequests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.layerRequests
}

// ManifestUsers returns the users that requested the manifest, in order and without consecutive duplicates.
func (s *Server) ManifestUsers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Compact(slices.Clone(s.manifestUsers))
}
