package storage

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// maxHandoffRequest limits the body of a leaving node's request, in bytes.
const maxHandoffRequest = 16 << 20

// Handler returns the handler for the requests of other nodes that are leaving.
func (h *Handoff) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peer.InventoryPath, h.serveInventory)
	mux.HandleFunc("POST "+peer.MovedPath, h.serveMoved)
	return http.MaxBytesHandler(mux, maxHandoffRequest)
}

func (h *Handoff) serveInventory(w http.ResponseWriter, r *http.Request) {
	var name string
	err := json.NewDecoder(r.Body).Decode(&name)
	i := slices.IndexFunc(h.stores, func(s HandoffStore) bool { return s.Name == name })
	if err != nil || i < 0 {
		http.Error(w, "unknown store", http.StatusNotFound)
		return
	}
	files, err := h.stores[i].Files.List()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if h.leaving.Load() { // checked after the listing, so that this node's own handoff includes every listed file
		http.Error(w, peer.ErrLeaving.Error(), http.StatusConflict)
		return
	}
	var inventory peer.Inventory
	_, budget := h.stores[i].Files.Size()
	for _, f := range files {
		inventory.Digests = append(inventory.Digests, f.Digest)
		budget -= blob.DiskUsage(f.Size)
	}
	inventory.Room = max(0, min(budget, h.storage.spaceBelow(h.storage.cfg.Watermarks.High)))
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(inventory) // on a write error, the peer cannot decode the response
}

// serveMoved replaces a leaving node in the holders of its blobs. It works only on the leader.
func (h *Handoff) serveMoved(w http.ResponseWriter, r *http.Request) {
	var moved peer.MovedBlobs
	if err := json.NewDecoder(r.Body).Decode(&moved); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	h.recording.Lock()
	defer h.recording.Unlock()
	deps := h.storage.deps
	err := deps.Cluster.VerifyLeader(r.Context())
	if commands := holderUpdates(deps.State(), moved); err == nil && len(commands) > 0 {
		err = deps.Propose(r.Context(), commands)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// holderUpdates returns the commands that record the new holders of moved blobs.
func holderUpdates(state *fsm.State, moved peer.MovedBlobs) (commands []fsm.Command) {
	for ref, b := range state.Blobs() {
		confirmed := moved.Holders[b.Digest]
		if ref.Kind.Store() != moved.Store || len(confirmed) == 0 {
			continue
		}
		if holders := movedHolders(b.Holders, moved.From, confirmed); !slices.Equal(holders, b.Holders) {
			commands = append(commands, fsm.Command{
				RehomeBlob: &fsm.SetBlobHolders{Ref: ref, Digest: b.Digest, Holders: holders},
			})
		}
	}
	return commands
}
