package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/peer"
)

// The calls with which a node reads and replays the webhooks that another node has stored.
var (
	listHooksCall = peer.Call[hookFilter, []inbox.Delivery]{
		Method: http.MethodGet, Path: nodePrefix + "/hooks", InURL: true,
	}
	findHookCall = peer.Call[hookRequest, *storedDelivery]{
		Method: http.MethodGet, Path: nodePrefix + "/hooks/{id}", InURL: true,
		Timeout: time.Minute, // a payload has up to 25 MiB
	}
	replayHookCall = peer.Call[replayRequest, inbox.Delivery]{
		Path: nodePrefix + "/hooks/{id}/replay", InURL: true,
		Timeout: 15 * time.Second, // includes the wait for a leader
	}
)

// hookFilter is an inbox.Filter in a URL.
type hookFilter struct {
	Repo   string       `url:"repo"`
	Status inbox.Status `url:"outcome"`
	Limit  int          `url:"limit"`
	Before string       `url:"before"`
	Scope  []string     `url:"scope"`
}

type hookRequest struct {
	ID   string `url:"id"`
	Body string `url:"body"` // "false" omits the payload
}

type storedDelivery struct {
	Delivery inbox.Delivery `json:"delivery"`
	Body     []byte         `json:"body"`
}

// replayRequest holds the arguments of Deliveries.Replay.
type replayRequest struct {
	ID    string `url:"id"`
	Again string `url:"again"`
}

func (h *deliveryHandler) registerPeerRoutes(reg *registrar) {
	handlePeer(reg, listHooksCall, func(_ context.Context, f hookFilter) ([]inbox.Delivery, error) {
		return h.deliveries.List(inbox.Filter(f))
	})
	handlePeer(reg, findHookCall, func(_ context.Context, request hookRequest) (*storedDelivery, error) {
		d, body, err := h.deliveries.Find(request.ID)
		if request.Body == "false" {
			body = nil
		}
		return &storedDelivery{d, body}, inboxProblem(err)
	})
	handlePeer(reg, replayHookCall, h.replayLocal)
}

func (h *deliveryHandler) replayLocal(ctx context.Context, request replayRequest) (inbox.Delivery, error) {
	d, err := h.deliveries.Replay(ctx, request.ID, request.Again)
	return d, inboxProblem(err)
}

// inboxProblem converts the errors of package inbox to Problems, and returns others unchanged.
func inboxProblem(err error) error {
	switch {
	case errors.Is(err, inbox.ErrNotFound):
		return problem(http.StatusNotFound, CodeNotFound, "%s", err)
	case errors.Is(err, inbox.ErrUnverified):
		return problem(http.StatusConflict, CodeConflict, "%s", err)
	}
	return err
}
