// Package loopback runs the HTTP servers that the supervisor offers to the steps of one job.
//
// Invariant: a server listens only on 127.0.0.1 or a Unix socket, and no handler runs after Close returns. Handlers must still check a
// secret, because other users can reach the loopback interface of a job that is not in a container.
//
// Start reading at Listen.
package loopback

import (
	"context"
	"crypto/subtle"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Host is the address that servers listen on.
const Host = "127.0.0.1"

// Connections says what a server does with a connection after a response.
type Connections bool

const (
	// KeepAlive keeps a connection open for further requests.
	KeepAlive Connections = true
	// CloseAfterResponse is for clients in Node.js, which does not exit while a connection is open.
	CloseAfterResponse Connections = false
)

// Server is a server on a free port.
type Server struct {
	listener net.Listener
	http     *http.Server
	cancel   context.CancelFunc
	serving  sync.WaitGroup
	requests sync.RWMutex // each handler holds it for reading
}

// Listen opens a port. The caller must close the server, whether or not it calls Serve.
func Listen() (*Server, error) {
	listener, err := net.Listen("tcp", Host+":0")
	if err != nil {
		return nil, err
	}
	return On(listener), nil
}

// On is Listen for a Unix socket, to which the caller limits the access.
func On(listener net.Listener) *Server { return &Server{listener: listener} }

// URL returns the server's URL, without a trailing slash.
func (s *Server) URL() string { return "http://" + s.listener.Addr().String() }

// Serve starts to serve requests, and returns. The server outlives ctx, because cleanup steps use it after a
// cancellation.
func (s *Server) Serve(ctx context.Context, routes http.Handler, connections Connections) {
	ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.http = &http.Server{
		ReadHeaderTimeout: time.Minute,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ErrorLog:          log.New(io.Discard, "", 0), // the clients report failed connections
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.requests.RLock()
			defer s.requests.RUnlock()
			if ctx.Err() != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			routes.ServeHTTP(w, r)
		}),
	}
	s.http.SetKeepAlivesEnabled(connections == KeepAlive)
	s.serving.Go(func() { _ = s.http.Serve(s.listener) }) // it returns when Close closes the listener
}

// Close stops the server, cancels its requests, and waits for their handlers.
func (s *Server) Close() {
	if s.http == nil {
		s.listener.Close()
		return
	}
	s.cancel()
	_ = s.http.Close() // it fails only if the listener is already closed
	s.serving.Wait()
	s.requests.Lock()
	defer s.requests.Unlock()
}

// HasBearerToken reports whether a request has token as its bearer token.
func HasBearerToken(r *http.Request, token string) bool {
	scheme, sent, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "Bearer") && EqualSecrets(sent, token)
}

// EqualSecrets compares two secrets in constant time.
func EqualSecrets(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
