package api

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// ReplicatePath is the peer route on which the leader tells a node to copy a blob to another node. It accepts a POST
// with a ReplicateRequest. The response is 204, or 404 if the node does not have the blob.
const ReplicatePath = nodePrefix + "/give"

// ReplicateRequest names a blob and the node to copy it to.
type ReplicateRequest struct {
	Kind   fsm.BlobKind `json:"kind"`
	Digest string       `json:"digest"`
	To     fsm.NodeID   `json:"to"`
}

// HoldersPath returns the peer route that lists the holders of a blob. The response is an fsm.Blob, or 404 if the
// blob is not in the state.
func HoldersPath(kind, digest string) string { return nodePrefix + "/holders/" + kind + "/" + digest }

func (h *peerHandler) replicateBlob(w http.ResponseWriter, r *http.Request) {
	var req ReplicateRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	switch err := h.replicator.Give(r.Context(), req.Kind, req.Digest, req.To); {
	case errors.Is(err, ErrNoBlob):
		problem(http.StatusNotFound, CodeNotFound, "%s", err).write(w)
	case err != nil:
		h.log.Warn("replicating blob failed", "kind", req.Kind, "digest", req.Digest, "to", req.To, "err", err)
		problem(http.StatusServiceUnavailable, CodeNodeUnreachable, "%s", err).write(w)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

func (h *peerHandler) blobHolders(w http.ResponseWriter, r *http.Request) {
	kind, digest := fsm.BlobKind(r.PathValue("kind")), r.PathValue("digest")
	for ref, b := range h.state.State().Blobs() {
		if ref.Kind.Store() == kind.Store() && b.Digest == digest {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(b) // on a write error, the peer retries
			return
		}
	}
	problem(http.StatusNotFound, CodeNotFound, "blob %s of kind %s not found", digest, kind).write(w)
}
