package peer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Errors that cross the wire as statuses. If the error of a handler wraps one, so does the error of the caller.
var (
	// ErrNotFound (404) means that the node does not have the resource. See also [IsUnknownRoute].
	ErrNotFound = errors.New("not found")
	// ErrConflict (409) means that the node rejects the request in its current state.
	ErrConflict = errors.New("conflict")
	// ErrUnavailable (503) means that a retry may succeed, for example on a new leader.
	ErrUnavailable = errors.New("unavailable")
)

// ErrNoResponse marks a request that failed before the node responded. The node may have executed it.
var ErrNoResponse = errors.New("the node did not respond")

// maxErrorBody limits the body of an error response, in bytes.
const maxErrorBody = 64 << 10

// StatusError is an error response of a node. Its JSON is a subset of that of api.Problem, which earlier releases
// send and expect.
type StatusError struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code,omitempty"`
	Detail string `json:"detail"`
}

// Errorf returns an error that the caller of a handler receives with the given status.
func Errorf(status int, format string, args ...any) error {
	return &StatusError{Status: status, Detail: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e *StatusError) Error() string { return e.Detail }

// Unwrap returns the sentinel error for the status, or nil.
func (e *StatusError) Unwrap() error {
	switch e.Status {
	case http.StatusNotFound:
		return ErrNotFound
	case http.StatusConflict:
		return ErrConflict
	case http.StatusServiceUnavailable:
		return ErrUnavailable
	}
	return nil
}

// IsUnknownRoute reports whether err is a response that a node of an earlier release gives to a route that it lacks.
// Such a node passes the request to its public API.
func IsUnknownRoute(err error) bool {
	response, ok := errors.AsType[*StatusError](err)
	return ok && (response.Status == http.StatusNotFound || response.Status == http.StatusUnauthorized)
}

// WriteError responds with the message of err. The status is that of the [*StatusError] or the sentinel error that err
// wraps. It is 503 if the request has timed out, 422 or 409 if the state rejects a command, and otherwise 500.
// The proposer of internal/node marks the errors of a node that is not the leader with [ErrUnavailable].
func WriteError(w http.ResponseWriter, err error) {
	response := StatusError{Status: http.StatusInternalServerError, Detail: err.Error()}
	var known *StatusError
	switch {
	case errors.As(err, &known):
		response.Status, response.Code = known.Status, known.Code
	case errors.Is(err, ErrNotFound):
		response.Status = http.StatusNotFound
	case errors.Is(err, ErrConflict), errors.Is(err, fsm.ErrVersionTooNew):
		response.Status = http.StatusConflict
	case errors.Is(err, fsm.ErrInvalid):
		response.Status = http.StatusUnprocessableEntity
	case errors.Is(err, ErrUnavailable), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		response.Status = http.StatusServiceUnavailable
	}
	response.Title = http.StatusText(response.Status)
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(response.Status)
	_ = json.NewEncoder(w).Encode(response) // an error means that the caller has disconnected
}

// ReadError reads an error response. Some routes of earlier releases send plain text.
func ReadError(resp *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody)) // the status is enough
	e := &StatusError{}
	if json.Unmarshal(body, e) != nil {
		e.Detail = strings.TrimSpace(string(body))
	}
	e.Status, e.Detail = resp.StatusCode, cmp.Or(e.Detail, "unexpected status "+resp.Status)
	return e
}
