package api

import (
	"encoding/json"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// CachePath is the peer route on which the leader looks up and records caches. It accepts a POST with a
// CacheRequest.
const CachePath = nodePrefix + "/caches"

// CacheRequest is one cache operation. Exactly one field is set.
type CacheRequest struct {
	Find *FindCache     `json:"find,omitempty"`
	Save *fsm.SaveCache `json:"save,omitempty"`
	Use  *fsm.UseCache  `json:"use,omitempty"`
	Drop *fsm.DropCache `json:"drop,omitempty"`
	// Holders records the second copy of a cache. A leader of an earlier release rejects it.
	Holders *CacheHolders `json:"holders,omitempty"`
}

// CacheHolders lists the holders of a cache's blob. It is ignored if the cache no longer has that blob.
type CacheHolders struct {
	Repo  string   `json:"repo"`
	Scope string   `json:"scope"`
	Key   string   `json:"key"`
	Blob  fsm.Blob `json:"blob"`
}

// FindCache looks for Key in each scope in order, and then for the newest key that starts with one of the Restore
// prefixes. If nothing matches, the response is 204.
type FindCache struct {
	Repo    string   `json:"repo"`
	Scopes  []string `json:"scopes"`
	Key     string   `json:"key"`
	Restore []string `json:"restore,omitempty"`
}

func (h *peerHandler) serveCaches(w http.ResponseWriter, r *http.Request) {
	var req CacheRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&req); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	if f := req.Find; f != nil {
		findOnLeader(h, w, func(s *fsm.State) (fsm.CacheEntry, bool) { return s.Cache(f.Repo, f.Scopes, f.Key, f.Restore) })
		return
	}
	c := fsm.Command{SaveCache: req.Save, UseCache: req.Use, DropCache: req.Drop}
	if e := req.Holders; e != nil {
		ref := fsm.BlobRef{Kind: fsm.BlobCache, Repo: e.Repo, Scope: e.Scope, Key: e.Key}
		c.RehomeBlob = &fsm.SetBlobHolders{Ref: ref, Digest: e.Blob.Digest, Holders: e.Blob.Holders}
	}
	if _, err := h.proposer.Propose(r.Context(), c); err != nil {
		h.writeError(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// findOnLeader responds with the entry that find returns, or with 204. Only the leader responds, because a lagging
// replica could miss an entry that another job has just saved.
func findOnLeader[T any](h *peerHandler, w http.ResponseWriter, find func(*fsm.State) (T, bool)) {
	if leader, _ := h.cluster.Leader(); leader.ID != h.cluster.Self() {
		h.writeError(w, ErrNotLeader)
		return
	}
	entry, ok := find(h.state.State())
	if !ok {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(entry) // on a write error, the peer retries
}
