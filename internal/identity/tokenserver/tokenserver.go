// Package tokenserver serves GitHub's protocol for ID tokens on a job's loopback interface.
//
// Invariant: a request needs the server's secret, because jobs of the process executor share that interface. It
// chooses only the audience.
//
// Start reading at Start.
package tokenserver

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
)

// URLVariable is the variable with the server's URL.
const URLVariable = "ACTIONS_ID_TOKEN_REQUEST_URL"

// Server is a running server.
type Server struct {
	Secret string

	url     string
	http    *http.Server
	serving sync.WaitGroup
}

// Issue returns an ID token.
type Issue func(context.Context, credential.Token) (string, error)

// Start starts a server. The caller must close it: it outlives ctx, because cleanup steps use it after a cancellation.
func Start(ctx context.Context, issue Issue) (*Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start the server for ID tokens: %w", err)
	}
	// Clients append "&audience=", so the URL has a query.
	s := &Server{Secret: rand.Text(), url: "http://" + listener.Addr().String() + "/id-token?api-version=2.0"}
	mux := http.NewServeMux()
	mux.HandleFunc("/id-token", func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, issue) })
	s.http = &http.Server{
		Handler: mux, ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return context.WithoutCancel(ctx) },
	}
	s.http.SetKeepAlivesEnabled(false)                  // an open connection keeps node from exiting
	s.serving.Go(func() { _ = s.http.Serve(listener) }) // it returns when Close closes the listener
	return s, nil
}

// Env returns the variables with which clients find the server.
func (s *Server) Env() []string {
	return []string{URLVariable + "=" + s.url, "ACTIONS_ID_TOKEN_REQUEST_TOKEN=" + s.Secret}
}

// Close stops the server, and cancels its requests.
func (s *Server) Close() {
	_ = s.http.Close() // it fails only if the listener is already closed
	s.serving.Wait()
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, issue Issue) {
	respond := func(status int, key, text string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{key: text}) // an error means that the client has disconnected
	}
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || subtle.ConstantTimeCompare([]byte(secret), []byte(s.Secret)) != 1 {
		respond(http.StatusUnauthorized, "message", "the request needs ACTIONS_ID_TOKEN_REQUEST_TOKEN as its bearer token")
		return
	}
	var token credential.Token
	if audience := r.URL.Query().Get("audience"); len(audience) > credential.MaxAudience {
		respond(http.StatusBadRequest, "message", fmt.Sprintf("the audience has more than %d bytes", credential.MaxAudience))
		return
	} else if audience != "" {
		token.Audiences = []string{audience}
	}
	value, err := issue(r.Context(), token)
	if err != nil {
		respond(http.StatusForbidden, "message", err.Error())
		return
	}
	respond(http.StatusOK, "value", value)
}
