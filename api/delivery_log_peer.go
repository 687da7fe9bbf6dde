package api

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/inbox"
)

// CommitsPath is the NodeHandler route to which nodes POST the commits of incoming webhooks for the leader.
const CommitsPath = nodePrefix + "/commits"

func hooksPath(f inbox.Filter) string {
	q := url.Values{
		"repo": {f.Repo}, "outcome": {string(f.Status)}, "limit": {strconv.Itoa(f.Limit)}, "before": {f.Before},
		"scope": f.Scope,
	}
	return nodePrefix + "/hooks?" + q.Encode()
}

func hookPath(id string) string { return nodePrefix + "/hooks/" + id }

func replayPath(id, forceKey string) string {
	return hookPath(id) + "/replay?" + url.Values{"again": {forceKey}}.Encode()
}

// storedDelivery is the response when a node requests a delivery from another node.
type storedDelivery struct {
	Delivery inbox.Delivery `json:"delivery"`
	Body     []byte         `json:"body"`
}

func (h *deliveryHandler) registerPeerRoutes(reg *registrar) {
	reg.peer.HandleFunc("GET "+nodePrefix+"/hooks", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		limit, err := strconv.Atoi(q.Get("limit"))
		if err != nil {
			problem(http.StatusUnprocessableEntity, CodeInvalid, "limit: %s", err).write(w)
			return
		}
		list, err := h.deliveries.List(inbox.Filter{
			Repo: q.Get("repo"), Status: inbox.Status(q.Get("outcome")), Limit: limit, Before: q.Get("before"),
			Scope: q["scope"],
		})
		h.respondToPeer(w, list, err)
	})
	reg.peer.HandleFunc("GET "+hookPath("{id}"), func(w http.ResponseWriter, r *http.Request) {
		d, body, err := h.deliveries.Find(r.PathValue("id"))
		if r.URL.Query().Get("body") == "false" {
			body = nil
		}
		h.respondToPeer(w, storedDelivery{d, body}, err)
	})
	reg.peer.HandleFunc("POST "+hookPath("{id}")+"/replay", func(w http.ResponseWriter, r *http.Request) {
		d, err := h.deliveries.Replay(r.Context(), r.PathValue("id"), r.URL.Query().Get("again"))
		h.respondToPeer(w, d, err)
	})
}

func (h *deliveryHandler) respondToPeer(w http.ResponseWriter, v any, err error) {
	switch {
	case errors.Is(err, inbox.ErrNotFound):
		problem(http.StatusNotFound, CodeNotFound, "%s", err).write(w)
	case errors.Is(err, inbox.ErrUnverified):
		unverifiedProblem(err).write(w)
	case err != nil:
		h.writeError(w, err)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v) // on a write error, the peer retries
	}
}
