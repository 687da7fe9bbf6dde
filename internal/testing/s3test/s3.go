// Package s3test serves an in-memory S3 bucket on loopback for tests. The protocol is implemented by gofakes3; this
// package adds a credential check and fault injection.
package s3test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// The credentials that the server expects.
const (
	Key    = "AKIDEXAMPLE"
	Secret = "verysecretkey"
)

const region = "eu-test-1"

// Environment returns the environment variables that configure the AWS SDK for the server, as KEY=VALUE.
func Environment() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + Key, "AWS_SECRET_ACCESS_KEY=" + Secret,
		"AWS_EC2_METADATA_DISABLED=true", "AWS_MAX_ATTEMPTS=1",
	}
}

// Server serves one bucket. Use Set to inspect or change its contents and faults.
type Server struct {
	URL string // the value for --blob-bucket

	t       *testing.T
	bucket  string
	store   *s3mem.Backend
	handler http.Handler

	mu    sync.Mutex
	state State // the faults; its objects are filled in only during Set
}

// State holds the objects and faults of a Server.
type State struct {
	Objects     map[string]Object // the objects, by key
	Unavailable bool              // respond to every request with 503
	Hang        chan struct{}     // if not nil, requests block until it is closed
	CorruptData []byte            // if not nil, replaces the content of every downloaded object
}

// Object is an object in the bucket.
type Object struct {
	Data    []byte
	ModTime time.Time // modification time, stored in whole seconds
}

// New serves an empty bucket until the test ends.
func New(t *testing.T, bucket string) *Server {
	t.Helper()
	s := &Server{t: t, bucket: bucket, store: s3mem.New()}
	if err := s.store.CreateBucket(bucket); err != nil {
		t.Fatal(err)
	}
	s.handler = gofakes3.New(backend{s.store, s}, gofakes3.WithTimeSkewLimit(0)).Server()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = "s3://" + bucket + "?region=" + region + "&use_path_style=true&endpoint=" + server.URL
	return s
}

// Set calls change with the current objects and faults, and applies its changes.
func (s *Server) Set(change func(*State)) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.editObjects(func(objects map[string]Object) map[string]Object {
		s.state.Objects = objects
		change(&s.state)
		objects, s.state.Objects = s.state.Objects, nil
		return objects
	}); err != nil {
		s.t.Errorf("edit the objects of bucket %s: %v", s.bucket, err)
	}
}

func (s *Server) currentFaults() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// ServeHTTP implements http.Handler. It checks the access key and region in a request's signature, but does not
// recompute the signature.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if hang := s.currentFaults().Hang; hang != nil {
		select {
		case <-hang:
		case <-r.Context().Done():
			return
		}
	}
	auth := r.Header.Get("Authorization")
	switch {
	case !strings.HasPrefix(auth, "AWS4-HMAC-SHA256 Credential="+Key+"/") || !strings.Contains(auth, "/"+region+"/s3/"):
		writeError(w, r, http.StatusForbidden, "AccessDenied")
	case s.currentFaults().Unavailable:
		writeError(w, r, http.StatusServiceUnavailable, "ServiceUnavailable")
	default:
		s.handler.ServeHTTP(w, r)
	}
}

func writeError(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body) // otherwise an uploading client may see a broken connection instead
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, code)
}
