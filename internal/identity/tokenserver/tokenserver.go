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
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/loopback"
)

// URLVariable is the variable with the server's URL.
const URLVariable = "ACTIONS_ID_TOKEN_REQUEST_URL"

// Server is a running server.
type Server struct {
	Secret string

	url  string
	http *loopback.Server
}

// Issue returns an ID token.
type Issue func(context.Context, credential.Token) (string, error)

// Start starts a server. The caller must close it: it outlives ctx, because cleanup steps use it after a cancellation.
func Start(ctx context.Context, issue Issue) (*Server, error) {
	server, err := loopback.Listen()
	if err != nil {
		return nil, fmt.Errorf("start the server for ID tokens: %w", err)
	}
	// Clients append "&audience=", so the URL has a query.
	s := &Server{Secret: rand.Text(), url: server.URL() + "/id-token?api-version=2.0", http: server}
	mux := http.NewServeMux()
	mux.HandleFunc("/id-token", func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, issue) })
	server.Serve(ctx, mux, loopback.CloseAfterResponse)
	return s, nil
}

// Env returns the variables with which clients find the server.
func (s *Server) Env() []string {
	return []string{URLVariable + "=" + s.url, "ACTIONS_ID_TOKEN_REQUEST_TOKEN=" + s.Secret}
}

// Close stops the server, and cancels its requests.
func (s *Server) Close() { s.http.Close() }

func (s *Server) serve(w http.ResponseWriter, r *http.Request, issue Issue) {
	respond := func(status int, key, text string) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{key: text}) // an error means that the client has disconnected
	}
	if !loopback.HasBearerToken(r, s.Secret) {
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
