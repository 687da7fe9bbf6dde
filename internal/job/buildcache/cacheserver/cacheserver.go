// Package cacheserver serves the remote cache protocols of build tools on a job's loopback interface, and sets the
// variables that direct the tools to it. Each tool has the path /NAME and its own keys in a Store.
//
// Invariant: a failure of the store is a miss or a dropped upload, never an error status. Some tools fail on an error,
// and others stop using the cache.
//
// Start reading at Start, and then at tools.
package cacheserver

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/loopback"
)

// Store holds the entries. It must be safe for concurrent use.
type Store interface {
	// Get returns a verified entry after a bounded wait, and counts a hit or a miss.
	Get(ctx context.Context, tool, key string) (body io.ReadCloser, size int64, found bool)
	// GetFile is like Get for an entry of Go. If it returns a path, body has only the entry's header. The path is in
	// buildcache.ViewDir only if inView is true.
	GetFile(ctx context.Context, tool, key string, inView bool) (body io.ReadCloser, size int64, path string, found bool)
	// Has returns the size of an entry, and counts nothing.
	Has(ctx context.Context, tool, key string) (size int64, found bool)
	// Put adds or replaces an entry. It stores nothing if body returns an error, and fails if the cache is full.
	Put(tool, key string, body io.Reader) error
}

// Config describes the job that a server belongs to.
type Config struct {
	Store Store
	// Tools are the names of the tools to serve.
	Tools []string
	// Dir is an existing directory for configuration files, at the same path in all containers of the job. The files
	// are readable by all users, because steps may run as any. One has the token, so Dir must be private to the job.
	Dir string
	// Mask hides values in the job's log.
	Mask func(values ...string)
}

const (
	// URLVariable is the variable with the server's URL, without a trailing slash.
	URLVariable = "NARWHAL_BUILD_CACHE_URL"
	// TokenVariable is the variable with the token. Clients send it as a bearer token or as a password.
	TokenVariable = "NARWHAL_BUILD_CACHE_TOKEN"
)

// user is the name that tools send with the token as their password. The server ignores it.
const user = "narwhal"

// tools has the function that sets up each tool.
var tools = map[string]func(endpoint) (tool, error){
	"go": newGo, "ccache": newCcache, "sccache": newSccache, "gradle": newGradle, "bazel": newBazel, "turbo": newTurbo,
}

// tool is the protocol and the configuration of one tool.
type tool struct {
	// handler gets paths without the tool's prefix.
	handler http.Handler
	// env returns the variables to add to a step. It is nil if there are none.
	env func(getenv func(string) string) []string
}

// endpoint is one tool's part of the server.
type endpoint struct {
	entries
	url, token, dir string
}

// urlWithToken returns the URL with the token as its password.
func (e endpoint) urlWithToken() string {
	return strings.Replace(e.url, "://", "://"+user+":"+e.token+"@", 1)
}

// writeFile creates a configuration file, and returns its path.
func (e endpoint) writeFile(name, text string) (string, error) {
	path := filepath.Join(e.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return "", err
	}
	return path, os.Chmod(path, 0o644) // whatever the umask is
}

// Server is a running server.
type Server struct {
	http  *loopback.Server
	token string
	tools []tool
}

// Start starts a server. The caller must close it: it outlives ctx, because cleanup steps use it after a cancellation.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	server, err := loopback.Listen()
	if err != nil {
		return nil, fmt.Errorf("start the server for the build cache: %w", err)
	}
	s := &Server{http: server, token: rand.Text()}
	cfg.Mask(s.token, base64.StdEncoding.EncodeToString([]byte(user+":"+s.token)))
	routes := http.NewServeMux()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(cfg.Tools))) {
		if err := s.add(routes, cfg, name); err != nil {
			server.Close()
			return nil, fmt.Errorf("set up the build cache for %s: %w", name, err)
		}
	}
	server.Serve(ctx, s.requireToken(routes), loopback.KeepAlive)
	return s, nil
}

func (s *Server) add(routes *http.ServeMux, cfg Config, name string) error {
	newTool, known := tools[name]
	if !known {
		return fmt.Errorf("unknown tool %q", name)
	}
	prefix := "/" + name
	t, err := newTool(endpoint{entries{cfg.Store, name}, s.http.URL() + prefix, s.token, cfg.Dir})
	if err != nil {
		return err
	}
	routes.Handle(prefix+"/", http.StripPrefix(prefix, t.handler))
	s.tools = append(s.tools, t)
	return nil
}

func (s *Server) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		if loopback.HasBearerToken(r, s.token) || loopback.EqualSecrets(password, s.token) {
			next.ServeHTTP(w, r)
			return
		}
		status := http.StatusUnauthorized
		if strings.HasPrefix(r.URL.Path, "/sccache/") && r.Header.Get("Authorization") == "" {
			status = http.StatusNotFound // sccache before 0.4.2 sends no token, and exits on any other error
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="narwhal"`) // Gradle sends its password only after this
		http.Error(w, "the request needs "+TokenVariable+" as its bearer token or password", status)
	})
}

// Env returns the variables to add to a step. getenv reads the step's own.
func (s *Server) Env(getenv func(string) string) []string {
	env := []string{URLVariable + "=" + s.http.URL(), TokenVariable + "=" + s.token}
	for _, t := range s.tools {
		if t.env != nil {
			env = append(env, t.env(getenv)...)
		}
	}
	return append(env, loopback.BypassProxy(getenv)...)
}

// Close stops the server. It does not call the store after Close returns.
func (s *Server) Close() { s.http.Close() }

// anySet reports whether one of the variables has a value.
func anySet(getenv func(string) string, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return getenv(name) != "" })
}
