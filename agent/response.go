package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

const retryAfter = "5" // seconds

// response is the body of a 2xx response.
type response struct {
	Status string      `json:"status"` // "accepted", "ignored" or "pong"
	Key    string      `json:"key,omitempty"`
	Build  fsm.BuildID `json:"build,omitempty"` // if already known
	Known  bool        `json:"known,omitempty"` // a redelivery; the build already existed
	Reason string      `json:"reason,omitempty"`
}

// respond logs the outcome of a delivery and writes the response.
func (h *Hooks) respond(w http.ResponseWriter, d *inbox.Delivery, o inbox.Outcome, err error) {
	log := h.deliveryLog(d)
	if o.Key != "" {
		log = log.With("key", o.Key, "repo", d.Repo)
	}
	switch {
	case err != nil:
		h.respondError(w, log, err)
	case o.Status == inbox.Ignored:
		log.Info("webhook ignored", "reason", o.Reason)
		writeJSON(w, http.StatusOK, response{Status: "ignored", Reason: o.Reason})
	default:
		log.Info("webhook accepted", "build", o.Build, "known", o.Status == inbox.Known, "reason", o.Reason)
		writeJSON(w, http.StatusAccepted, response{
			Status: "accepted", Key: o.Key, Build: o.Build, Known: o.Status == inbox.Known, Reason: o.Reason,
		})
	}
}

// problem is the body of an error response (RFC 9457).
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code,omitempty"` // as in the API
	Detail string `json:"detail"`
}

func (h *Hooks) respondError(w http.ResponseWriter, log *slog.Logger, err error) {
	status, detail := http.StatusServiceUnavailable, "the webhook was not accepted; retry later"
	code := ""
	var rejected *httpError
	switch {
	case errors.As(err, &rejected):
		status, detail = rejected.status, rejected.detail
	case errors.Is(err, ErrBadCommit):
		status, detail = http.StatusUnprocessableEntity, err.Error()
	case errors.Is(err, fsm.ErrQueueFull):
		status, code, detail = http.StatusTooManyRequests, "queue_full", err.Error()
		w.Header().Set("Retry-After", "60")
	}
	if status == http.StatusServiceUnavailable {
		// The cause may contain host names, so it is only logged.
		log.Error("webhook not accepted", "error", err)
		w.Header().Set("Retry-After", retryAfter)
	} else {
		log.Warn("webhook rejected", "status", status, "error", err)
	}
	w.Header().Set("Content-Type", "application/problem+json")
	writeJSON(w, status, problem{Title: http.StatusText(status), Status: status, Code: code, Detail: detail})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	var buf bytes.Buffer
	_ = json.NewEncoder(&buf).Encode(body) // encoding plain structs cannot fail
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/json")
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(buf.Bytes()) // fails only if the sender disconnected; it will retry
}
