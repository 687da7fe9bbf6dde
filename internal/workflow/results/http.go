package results

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/codepr/narwhal/archive"
)

// statusError is an error with an HTTP status. Clients retry the statuses from 500.
type statusError struct {
	status  int
	message string
}

func (e statusError) Error() string { return e.message }

func errorf(status int, format string, args ...any) error {
	return statusError{status, fmt.Sprintf(format, args...)}
}

func invalid(err error) error { return errorf(http.StatusBadRequest, "%v", err) }

func statusOf(err error) int {
	if e, ok := errors.AsType[statusError](err); ok {
		return e.status
	}
	switch {
	case errors.Is(err, archive.ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, archive.ErrUnsafe):
		return http.StatusBadRequest
	}
	return http.StatusInternalServerError
}

var twirpCodes = map[int]string{
	http.StatusBadRequest: "invalid_argument", http.StatusUnauthorized: "unauthenticated",
	http.StatusNotFound: "not_found", http.StatusConflict: "already_exists",
	http.StatusRequestEntityTooLarge: "resource_exhausted", http.StatusServiceUnavailable: "unavailable",
}

// handler is an http.Handler that returns an error instead of writing it.
type handler func(http.ResponseWriter, *http.Request) error

// ServeHTTP writes an error in a form that the clients of all protocols read.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		status := statusOf(err)
		body := map[string]string{"code": cmp.Or(twirpCodes[status], "internal"), "msg": err.Error(), "message": err.Error()}
		if status == http.StatusConflict {
			body["typeKey"] = "ArtifactCacheItemAlreadyExistsException" // for go-actions-cache with version 1
		}
		writeJSON(w, status, body)
	}
}

func writeJSON[T any](w http.ResponseWriter, status int, body T) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // it fails only if the client has disconnected
}

const maxMessageSize = 4 << 20

func readJSON[T any](r *http.Request) (body T, err error) {
	if err := json.NewDecoder(io.LimitReader(r.Body, maxMessageSize)).Decode(&body); err != nil {
		return body, errorf(http.StatusBadRequest, "the request is not valid JSON: %v", err)
	}
	return body, nil
}

// table is a map that is safe for concurrent use. The zero value is empty.
type table[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]V
}

func (t *table[K, V]) get(key K) (V, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	value, ok := t.entries[key]
	return value, ok
}

func (t *table[K, V]) put(key K, value V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries = make(map[K]V)
	}
	t.entries[key] = value
}

// add is like put, but keeps an existing entry. It reports whether the key is new.
func (t *table[K, V]) add(key K, value V) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, exists := t.entries[key]; exists {
		return false
	}

	if t.entries == nil {
		t.entries = make(map[K]V)
	}
	t.entries[key] = value
	return true
}

// take removes an entry and returns it.
func (t *table[K, V]) take(key K) (V, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	value, ok := t.entries[key]
	delete(t.entries, key)
	return value, ok
}
