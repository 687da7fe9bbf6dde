package api

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// HeldPath is the peer route that reports which blobs a node has. It accepts a POST with a HeldRequest, and returns
// the list of the digests that the node has.
const HeldPath = nodePrefix + "/held"

// MaxHeldDigests is the number of digests that fit in one HeldRequest.
const MaxHeldDigests = 4096

// HeldRequest names blobs of one kind.
type HeldRequest struct {
	Kind    fsm.BlobKind `json:"kind"`
	Digests []string     `json:"digests"`
}

func serveHeld(has func(kind fsm.BlobKind, digest string) bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req HeldRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req); err != nil {
			problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
			return
		}
		held := slices.DeleteFunc(req.Digests, func(digest string) bool { return !has(req.Kind, digest) })
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(held) // on a write error, the peer retries
	}
}
