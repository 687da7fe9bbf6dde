package api

import (
	"encoding/json"
	"net/http"
)

// HeadsPath is the peer route that lists the branches and tags of a remote. The leader uses it if it cannot run git
// itself. It accepts a POST with a HeadsRequest and returns a list of RemoteHead.
const HeadsPath = nodePrefix + "/heads"

// HeadsRequest identifies a remote.
type HeadsRequest struct {
	CloneURL string `json:"clone_url"`
}

// RemoteHead is a branch or tag of a remote, and the commit that it points to.
type RemoteHead struct {
	Ref string `json:"ref"`
	SHA string `json:"sha"`
}

func (h *peerHandler) serveHeads(w http.ResponseWriter, r *http.Request) {
	var req HeadsRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	if h.heads == nil {
		problem(http.StatusNotFound, CodeNotFound, "git is unavailable because this node runs no jobs").write(w)
		return
	}
	heads, err := h.heads(r.Context(), req.CloneURL)
	if err != nil {
		problem(http.StatusBadGateway, CodeNodeUnreachable, "%s", err).write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(heads) // on a write error, the peer retries
}
