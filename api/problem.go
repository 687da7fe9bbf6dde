package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/danielgtaylor/huma/v2"
)

// Problem is the body of every error response, in the format of RFC 9457. Clients should use Code, whose meaning
// never changes.
type Problem struct {
	Title  string              `json:"title"`
	Status int                 `json:"status"`
	Code   string              `json:"code" doc:"Stable, machine-readable error code" example:"not_found"`
	Detail string              `json:"detail" doc:"What went wrong and what to do"`
	Errors []*huma.ErrorDetail `json:"errors,omitempty"`

	retryAfter string // seconds; empty if a retry cannot help
}

// Values of Problem.Code.
const (
	CodeInvalid         = "invalid"
	CodeUnauthorized    = "unauthorized"
	CodeCrossOrigin     = "cross_origin"
	CodeForbidden       = "forbidden"
	CodeNotFound        = "not_found"
	CodeConflict        = "conflict"
	CodeTooLarge        = "too_large"
	CodeNoLeader        = "no_leader"
	CodeNotLeader       = "not_leader"
	CodeUncertain       = "uncertain"
	CodeLoop            = "loop"
	CodeNodeUnreachable = "node_unreachable"
	CodeNoCopy          = "no_copy"
	CodeBaseMissing     = "base_missing"
	CodeBucketDown      = "bucket_down"
	CodeGone            = "gone"
	CodeTooMany         = "too_many_requests"
	CodeRemoteFailed    = "remote_failed"
	CodeQueueFull       = "queue_full"
	CodeIndexTimeout    = "index_timeout"
	CodeInternal        = "internal"

	// CodeRollbackRequired rejects the approval or retry of an older deployment, unless it is a rollback.
	CodeRollbackRequired = "rollback_required"
)

// Error implements error.
func (p *Problem) Error() string { return p.Detail }

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Problem) ContentType(string) string { return "application/problem+json" }

// GetHeaders implements huma.HeadersError.
func (p *Problem) GetHeaders() http.Header {
	h := http.Header{}
	if p.retryAfter != "" {
		h.Set("Retry-After", p.retryAfter)
	}
	return h
}

func problem(status int, code, format string, args ...any) *Problem {
	p := &Problem{Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...)}
	if status == http.StatusServiceUnavailable {
		p.retryAfter = "1"
	}
	return p
}

func (p *Problem) write(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "application/problem+json")
	h.Set("Cache-Control", "no-store")
	if p.retryAfter != "" {
		h.Set("Retry-After", p.retryAfter)
	}
	if p.Status == http.StatusUnauthorized {
		h.Add("WWW-Authenticate", `Bearer realm="narwhal"`) // some routes also offer Basic
	}
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // an error means that the client has disconnected
}

// statusCodes gives the codes for errors that huma generates.
var statusCodes = map[int]string{
	http.StatusNotFound:              CodeNotFound,
	http.StatusConflict:              CodeConflict,
	http.StatusRequestEntityTooLarge: CodeTooLarge,
	http.StatusInternalServerError:   CodeInternal,
	http.StatusServiceUnavailable:    CodeNoLeader,
}

// useProblems makes huma return its errors as Problems. It sets a global variable of huma, so it runs once, before
// the first API is created.
var useProblems = sync.OnceFunc(func() {
	huma.NewError = func(status int, message string, errs ...error) huma.StatusError {
		code, ok := statusCodes[status]
		if !ok {
			code = CodeInvalid
		}
		p := problem(status, code, "%s", message)
		if status == http.StatusInternalServerError {
			return p // do not expose internal errors
		}
		for _, err := range errs {
			var d huma.ErrorDetailer
			if errors.As(err, &d) {
				detail := *d.ErrorDetail()
				detail.Value = nil // the value may be a secret
				p.Errors = append(p.Errors, &detail)
			} else if err != nil {
				p.Errors = append(p.Errors, &huma.ErrorDetail{Message: err.Error()})
			}
		}
		return p
	}
})
