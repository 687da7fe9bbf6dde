package api

import (
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/duration"
)

// MaxCrashDowntime is the longest downtime that a crash request can ask for.
const MaxCrashDowntime = 5 * time.Minute

// crashHandler crashes nodes for drills.
type crashHandler struct {
	*responder
	cluster Cluster
	router  *router
	crash   func(down time.Duration) error
	peers   *peerClient
}

func (h *crashHandler) register(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "crash-node", Method: http.MethodPost, Path: prefix + "/nodes/{id}/crash", Tags: []string{"nodes"},
		Summary: "Crash a node",
		Description: "For failure drills. The process is killed immediately, without notifying other nodes; " +
			"its containers keep running. " +
			"A supervisor must restart the process. The node must have been started with --allow-drill.",
		Parameters: []*huma.Param{
			{Name: "id", In: "path", Required: true, Description: "Node ID or name", Schema: &huma.Schema{Type: "string"}},
			{
				Name: "down", In: "query",
				Description: "Minimum downtime, even if the process is restarted sooner; at most 5m",
				Schema:      &huma.Schema{Type: "string", Default: "0s"},
			},
		},
		Responses: map[string]*huma.Response{"202": {Description: "The process is about to exit"}},
	}, onThisNode, h.crashNode)
}

func (h *crashHandler) crashNode(w http.ResponseWriter, r *http.Request) {
	target, p := h.memberNamed(r.PathValue("id"))
	if p != nil {
		p.write(w)
		return
	}
	if target != h.cluster.Self() {
		h.router.proxy(w, r, target, "")
		return
	}
	down, err := duration.Parse(r.URL.Query().Get("down"))
	if r.URL.Query().Get("down") == "" {
		down, err = 0, nil
	}
	switch {
	case err != nil || down < 0 || down > MaxCrashDowntime:
		problem(http.StatusUnprocessableEntity, CodeInvalid,
			"down %q: must be a duration such as 20s, at most %s", r.URL.Query().Get("down"), MaxCrashDowntime).write(w)
		return
	case h.crash == nil:
		problem(http.StatusForbidden, CodeForbidden,
			"node %s does not allow drills: start it with --allow-drill", h.peers.nodeName(target)).write(w)
		return
	}
	h.log.Warn("crashing this process for a drill", "down", down, "from", r.RemoteAddr)
	w.Header().Set("Content-Length", "0")
	w.WriteHeader(http.StatusAccepted)
	if err := http.NewResponseController(w).Flush(); err != nil {
		h.log.Warn("responding to the drill request failed", "error", err) // crash anyway
	}
	if err := h.crash(down); err != nil {
		h.log.Error("crashing for a drill failed", "error", err)
	}
}

// memberNamed finds a node by ID or name. It searches the gossip members rather than the replicated state, because a
// drill needs a node that is present.
func (h *crashHandler) memberNamed(text string) (fsm.NodeID, *Problem) {
	var found fsm.NodeID
	for _, m := range h.cluster.Members() {
		switch {
		case string(m.ID) == text:
			return m.ID, nil
		case m.Name == text && found != "":
			return "", problem(http.StatusConflict, CodeConflict,
				"two nodes are named %q: use the ID, %s or %s", text, found, m.ID)
		case m.Name == text:
			found = m.ID
		}
	}
	if found == "" {
		return "", problem(http.StatusNotFound, CodeNotFound, "node %q not found: see `narwhal nodes`", text)
	}
	return found, nil
}
