// Package vaulttest is a fake of the parts of Vault's API that jobs use: the JWT login, reads, and the revocation of a
// login.
//
// Invariant: like Vault, it accepts a login only if go-oidc verifies the token with the issuer's published keys.
//
// Start reading at New.
package vaulttest

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
)

// Server is a running fake.
type Server struct {
	URL string

	mu     sync.Mutex
	logins map[string]bool // by token
	reads  int
}

// New starts a server that trusts an issuer. subjects has the bound subject of each role. responses has the JSON that a
// read returns, by path.
func New(t testing.TB, issuer string, subjects, responses map[string]string) *Server {
	s := &Server{logins: make(map[string]bool)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/auth/jwt/login", func(w http.ResponseWriter, r *http.Request) { s.login(w, r, issuer, subjects) })
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, responses) })
	server := httptest.NewUnstartedServer(mux)
	s.URL = "http://" + server.Listener.Addr().String()
	server.Start()
	t.Cleanup(server.Close)
	return s
}

// Counts returns the number of logins that have not been revoked, and the number of reads so far.
func (s *Server) Counts() (logins, reads int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.logins), s.reads
}

func reject(w http.ResponseWriter, status int, messages ...string) {
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string][]string{"errors": messages})
}

func (s *Server) login(w http.ResponseWriter, r *http.Request, issuer string, subjects map[string]string) {
	var request struct{ Role, JWT string }
	var token *oidc.IDToken
	provider, err := oidc.NewProvider(r.Context(), issuer)
	if err == nil {
		err = json.NewDecoder(r.Body).Decode(&request)
	}
	if err == nil {
		token, err = provider.Verifier(&oidc.Config{ClientID: s.URL}).Verify(r.Context(), request.JWT)
	}
	switch {
	case err != nil:
		reject(w, http.StatusBadRequest, err.Error())
	case subjects[request.Role] != token.Subject:
		reject(w, http.StatusBadRequest, "the role is not bound to this subject")
	default:
		s.mu.Lock()
		defer s.mu.Unlock()
		login := rand.Text()
		s.logins[login] = true
		fmt.Fprintf(w, `{"auth": {"client_token": %q}, "data": null}`, login)
	}
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, responses map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	login, path := r.Header.Get("X-Vault-Token"), strings.TrimPrefix(r.URL.Path, "/v1/")
	switch {
	case !s.logins[login]:
		reject(w, http.StatusForbidden, "permission denied")
	case r.Method == http.MethodPost && path == "auth/token/revoke-self":
		delete(s.logins, login)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodGet && responses[path] != "":
		s.reads++
		fmt.Fprint(w, responses[path])
	default:
		reject(w, http.StatusNotFound)
	}
}
