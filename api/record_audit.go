package api

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// AuditPath is the peer route on which the leader accepts an fsm.RecordAudit command, by POST.
const AuditPath = nodePrefix + "/audit"

// AuditFunc records an action of the caller in ctx in the audit log. It returns no error, because the action must also
// work without a leader.
type AuditFunc func(ctx context.Context, action fsm.AuditAction, target string)

// CallerName returns the name of the token that authenticated the request of ctx.
func CallerName(ctx context.Context) string { return callerOf(ctx).Name }

// recordAudit serves AuditPath.
func (h *peerHandler) recordAudit(w http.ResponseWriter, r *http.Request) {
	var event fsm.RecordAudit
	if err := json.NewDecoder(io.LimitReader(r.Body, maxBody)).Decode(&event); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	if _, err := h.proposer.Propose(r.Context(), fsm.Command{RecordAudit: &event}); err != nil {
		h.writeError(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
