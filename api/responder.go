package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// responder writes error responses and logs the errors that clients must not see. Handlers embed it.
type responder struct {
	log   *slog.Logger
	pages Pages // replaced by Server.SetPages before the server runs

	signInOptions func(context.Context) SignInOptions
}

// uncertainAdvice tells a client what to do if the outcome of a write is unknown.
const uncertainAdvice = "check the result or repeat the request; use the same Idempotency-Key to avoid creating a duplicate"

// asProblem converts an error, usually from a proposal, to a Problem. It logs unexpected errors and hides them from
// the client.
func (rs *responder) asProblem(err error) *Problem {
	var p *Problem
	switch {
	case errors.As(err, &p):
		return p
	case errors.Is(err, ErrNotLeader):
		return problem(http.StatusServiceUnavailable, CodeNotLeader, "the leader has changed: try again")
	case errors.Is(err, ErrUncertain):
		return problem(http.StatusServiceUnavailable, CodeUncertain,
			"leadership was lost during the write, so it may or may not have been applied: %s", uncertainAdvice)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return problem(http.StatusServiceUnavailable, CodeUncertain,
			"no quorum confirmed the write in time, so it may or may not have been applied: %s", uncertainAdvice)
	case errors.Is(err, ErrBucket):
		return problem(http.StatusServiceUnavailable, CodeBucketDown, "%s", err)
	case errors.Is(err, fsm.ErrVersionTooNew), errors.Is(err, fsm.ErrRepoDisabled), errors.Is(err, fsm.ErrNotApproved):
		return problem(http.StatusConflict, CodeConflict, "%s", err)
	case errors.Is(err, fsm.ErrRollback):
		return problem(http.StatusConflict, CodeRollbackRequired, "%s", err)
	case errors.Is(err, fsm.ErrQueueFull):
		p = problem(http.StatusTooManyRequests, CodeQueueFull, "%s", err)
		p.retryAfter = "60"
		return p
	case errors.Is(err, fsm.ErrUnknownNode):
		return problem(http.StatusNotFound, CodeNotFound, "%s", err)
	case errors.Is(err, fsm.ErrInvalid):
		return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", strings.TrimPrefix(err.Error(), fsm.ErrInvalid.Error()+": "))
	default:
		rs.log.Error("request failed", "error", err)
		return problem(http.StatusInternalServerError, CodeInternal, "internal error: see the log of the node for details")
	}
}

func (rs *responder) writeError(w http.ResponseWriter, err error) { rs.asProblem(err).write(w) }

// reject responds with p: as a page for browsers, and as JSON for other clients.
func (rs *responder) reject(w http.ResponseWriter, r *http.Request, p *Problem) {
	if wantsHTML(r) {
		w.Header().Set("Retry-After", p.retryAfter)
		rs.pages.Problem(w, r, p)
		return
	}
	p.write(w)
}

// wantsHTML reports whether r is a browser's request for a page.
func wantsHTML(r *http.Request) bool {
	return !strings.HasPrefix(r.URL.Path, "/api/") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

func (rs *responder) recoverPanic(w http.ResponseWriter, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		if !r.ProtoAtLeast(1, 1) {
			resetConnection(w)
		}
		panic(p) // net/http handles it by closing the connection
	}
	rs.log.Error("request handler panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack",
		string(debug.Stack()))
	problem(http.StatusInternalServerError, CodeInternal, "internal error: see the log of the node for details").write(w)
}

// resetConnection ends a response with a TCP reset. HTTP/1.0, which some proxies use, has no chunks, so the client would
// take a normal close for the end of the body.
func resetConnection(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return // net/http closes the connection
	}
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn }) // such as tls.Conn
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // if this fails, the close is a normal one
	}
	_ = conn.Close()
}
