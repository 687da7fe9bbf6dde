package agent

import (
	"log/slog"
	"net/http"
)

// Standalone returns the handler for `narwhal agent`, which runs outside the cluster and connects only to RabbitMQ.
// It serves the webhooks and /healthz (legacy name: /health), which returns 503 while the broker is unavailable. It
// stores no deliveries. The caller must run the publisher.
func Standalone(config Config, publisher *Publisher, log *slog.Logger) (http.Handler, error) {
	hooks, err := NewHooks(config, publisher, Record{}, log)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/hooks/", hooks)
	mux.Handle("/commit", hooks)
	health := func(w http.ResponseWriter, _ *http.Request) {
		if !publisher.Connected() {
			writeJSON(w, http.StatusServiceUnavailable,
				response{Status: "unavailable", Reason: "not connected to RabbitMQ, or blocked by it"})
			return
		}
		writeJSON(w, http.StatusOK, response{Status: "ok"})
	}
	mux.HandleFunc("GET /healthz", health)
	mux.HandleFunc("GET /health", health)
	return mux, nil
}
