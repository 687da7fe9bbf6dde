package agent

// This file handles a webhook whose signature matches settings that no leader has confirmed. The secret may have been
// replaced on the other side of a partition, so the webhook is held and verified again.

import (
	"context"
	"net/http"
	"time"

	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// outcomePollInterval is how often a request reads the outcome of its held delivery.
const outcomePollInterval = 100 * time.Millisecond

// acceptsWithoutLeader reports whether a delivery that h has verified with stale settings may be enqueued. A node with
// a broker stores commits without a quorum, and keeps doing so if the secret comes from its own flags.
func (h *Hooks) acceptsWithoutLeader(d *inbox.Delivery) bool {
	_, hasBroker := h.queue.(FallbackQueue)
	return d.By != "" || hasBroker && h.config.secretFor(d.Repo) == h.flags.secretFor(d.Repo)
}

// holdAndWait holds a delivery, and responds with its outcome if Run processes it in time. A leader election therefore
// causes no error at the forge. Otherwise the response is 503, and the delivery stays in the inbox.
func (h *Hooks) holdAndWait(w http.ResponseWriter, r *http.Request, d *inbox.Delivery, body []byte) {
	if err := h.storeHeld(w, r, d, body); err != nil {
		h.respondError(w, h.deliveryLog(d), err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), enqueueTimeout)
	defer cancel()
	for backoff.Sleep(ctx, outcomePollInterval) {
		if stored, _, err := h.record.Inbox.Find(d.ID); err == nil && stored.Status != inbox.Waiting {
			h.respond(w, &stored, stored.Outcome, rejectionOf(&stored))
			return
		}
	}
	h.respondError(w, h.deliveryLog(d), ErrNoSettings)
}

// rejectionOf returns the error response for a processed delivery, or nil if it was not refused.
func rejectionOf(d *inbox.Delivery) error {
	switch {
	case d.Status != inbox.Refused:
		return nil
	case d.Verified:
		return httpErrorf(http.StatusUnprocessableEntity, "%s", d.Reason)
	}
	return httpErrorf(http.StatusForbidden, "%s", d.Reason)
}
