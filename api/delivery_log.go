package api

import (
	"context"
	"errors"
	"net/http"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/origin"
)

// Delivery is an incoming webhook and the node that received and stores it.
type Delivery struct {
	inbox.Delivery
	Node     fsm.NodeID `json:"node"`
	NodeName string     `json:"node_name"`
}

// DeliveryBody is a delivery with its payload.
type DeliveryBody struct {
	Delivery
	Body string `json:"body,omitempty" doc:"Payload; absent if it was not signed or is not text"`
}

// UnreachableNode is a node that did not respond, so its data is missing from a result.
type UnreachableNode struct {
	Node     fsm.NodeID `json:"node"`
	NodeName string     `json:"node_name"`
	Reason   string     `json:"reason"`
}

// DeliveryList is a page of deliveries, newest first.
type DeliveryList struct {
	Deliveries []Delivery        `json:"deliveries"`
	Next       string            `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	Missing    []UnreachableNode `json:"missing" doc:"Unreachable nodes, whose deliveries are missing from the list"`
}

// deliveryHandler lists, shows and replays the incoming webhooks that the nodes have stored.
type deliveryHandler struct {
	*responder
	deliveries Deliveries
	peers      *peerClient
	cluster    Cluster
	state      State
}

func (h *deliveryHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-hooks", Method: http.MethodGet, Path: prefix + "/hooks", Tags: []string{"webhooks"},
		Summary:     "List incoming webhooks, newest first",
		Description: "Includes the deliveries of all nodes. Unreachable nodes are listed in missing.",
		Middlewares: reg.withETag(fromAllNodes),
	}, h.listHooks)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-hook", Method: http.MethodGet, Path: prefix + "/hooks/{id}", Tags: []string{"webhooks"},
		Summary: "Get an incoming webhook and its payload", Middlewares: reg.routed(onThisNode),
	}, h.showHook)
	huma.Register(reg.api, huma.Operation{
		OperationID: "replay-hook", Method: http.MethodPost, Path: prefix + "/hooks/{id}/replay",
		Tags:        []string{"webhooks"},
		Summary:     "Replay an incoming webhook",
		Description: "If the commit was already built, the response names the existing build. Set force to start a new build.",
		Middlewares: reg.routed(onThisNode),
	}, h.replayHook)
	h.registerPeerRoutes(reg)
}

func (h *deliveryHandler) listHooks(ctx context.Context, in *struct {
	ReadInput
	Repo    string       `query:"repo"`
	Outcome inbox.Status `query:"outcome" enum:"waiting,accepted,known,ignored,refused,failed"`
	PageInput
},
) (*struct{ Body DeliveryList }, error) {
	if in.Cursor != "" && !inbox.IDPattern.MatchString(in.Cursor) {
		return nil, badCursor()
	}
	// One extra, to detect a next page.
	f := inbox.Filter{Repo: in.Repo, Status: in.Outcome, Limit: in.Limit + 1, Before: in.Cursor, Scope: callerOf(ctx).Scope}
	all, err := h.deliveries.List(f)
	if err != nil {
		return nil, h.asProblem(err)
	}
	names := h.peers.names()
	nodeOf := make(map[string]fsm.NodeID)
	for _, d := range all {
		nodeOf[d.ID] = h.cluster.Self()
	}
	found, missing := gather(ctx, h.peers, func(ctx context.Context, id fsm.NodeID) ([]inbox.Delivery, error) {
		return callPeer(ctx, h.peers, listHooksCall, id, hookFilter(f))
	})
	for id, list := range found {
		for _, d := range list {
			nodeOf[d.ID] = id
		}
		all = append(all, list...)
	}
	out := &struct{ Body DeliveryList }{DeliveryList{Deliveries: []Delivery{}, Missing: missing}}
	for _, d := range inbox.Newest(all, in.Limit+1) {
		if n := len(out.Body.Deliveries); n == in.Limit {
			out.Body.Next = out.Body.Deliveries[n-1].ID
			break
		}
		out.Body.Deliveries = append(out.Body.Deliveries, Delivery{
			Delivery: d, Node: nodeOf[d.ID], NodeName: names[nodeOf[d.ID]],
		})
	}
	return out, nil
}

// HookInput identifies a delivery.
type HookInput struct {
	ID string `path:"id" maxLength:"64"`
}

func (h *deliveryHandler) showHook(ctx context.Context, in *struct {
	ReadInput
	HookInput
},
) (*struct{ Body DeliveryBody }, error) {
	d, err := h.findHook(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	if d.Node != h.cluster.Self() {
		stored, err := callPeer(ctx, h.peers, findHookCall, d.Node, hookRequest{ID: in.ID})
		if err != nil {
			return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
				"cannot read the webhook payload from node %s (%s): try again", d.NodeName, err)
		}
		d = deliveryBody(stored.Delivery, stored.Body, d.Node, h.peers.names())
	}
	return &struct{ Body DeliveryBody }{*d}, nil
}

func hookNotFound(id string) *Problem {
	return problem(http.StatusNotFound, CodeNotFound, "webhook %s not found: it does not exist or was pruned", id)
}

// findHook finds a delivery within the caller's scope.
func (h *deliveryHandler) findHook(ctx context.Context, id string) (*DeliveryBody, error) {
	d, err := h.findAnyHook(ctx, id)
	if c := callerOf(ctx); err == nil && !c.ClusterWide() && (d.Repo == "" || !c.CanSee(d.Repo)) {
		return nil, hiddenOrRefused(ctx, d.Repo, hookNotFound(id))
	}
	return d, err
}

// findAnyHook looks for a delivery on this node and then on all others. It does not request the body
// from another node, because the search has a short timeout.
func (h *deliveryHandler) findAnyHook(ctx context.Context, id string) (*DeliveryBody, error) {
	if !inbox.IDPattern.MatchString(id) {
		return nil, problem(http.StatusUnprocessableEntity, CodeInvalid,
			"%.80q is not a valid webhook ID: see `narwhal hooks list`", id)
	}
	names := h.peers.names()
	d, body, err := h.deliveries.Find(id)
	if err == nil {
		return deliveryBody(d, body, h.cluster.Self(), names), nil
	}
	if !errors.Is(err, inbox.ErrNotFound) {
		return nil, h.asProblem(err)
	}
	found, missing := gather(ctx, h.peers, func(ctx context.Context, node fsm.NodeID) (*storedDelivery, error) {
		stored, err := callPeer(ctx, h.peers, findHookCall, node, hookRequest{ID: id, Body: "false"})
		if hasStatus(err, http.StatusNotFound) {
			return nil, nil
		}
		return stored, err
	})
	for node, stored := range found {
		if stored != nil {
			return deliveryBody(stored.Delivery, stored.Body, node, names), nil
		}
	}
	if len(missing) > 0 {
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
			"webhook %s is not on any reachable node, and node %s is unreachable (%s): try again when it is back", id,
			missing[0].NodeName, missing[0].Reason)
	}
	return nil, hookNotFound(id)
}

func deliveryBody(d inbox.Delivery, body []byte, node fsm.NodeID, names map[fsm.NodeID]string) *DeliveryBody {
	v := &DeliveryBody{Delivery: Delivery{Delivery: d, Node: node, NodeName: names[node]}}
	if utf8.Valid(body) {
		v.Body = string(body)
	}
	return v
}

func (h *deliveryHandler) replayHook(ctx context.Context, in *struct {
	Idempotency
	HookInput
	Force bool `query:"force" doc:"Start a new build even if the commit was already built"`
},
) (*struct{ Body Delivery }, error) {
	d, err := h.findHook(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	request := replayRequest{ID: in.ID}
	if in.Force {
		request.Again = origin.JoinReplayKey(buildKey(ctx, h.state, in.Idempotency), callerOf(ctx).Name)
	}
	out := &struct{ Body Delivery }{d.Delivery}
	if d.Node == h.cluster.Self() {
		out.Body.Delivery, err = h.replayLocal(ctx, request)
	} else {
		out.Body.Delivery, err = callPeer(ctx, h.peers, replayHookCall, d.Node, request)
	}
	var p *Problem
	switch {
	case errors.As(err, &p):
		return nil, p
	case err != nil && d.Node != h.cluster.Self():
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
			"node %s, which stores the webhook, is unreachable (%s): try again", d.NodeName, err)
	case err != nil:
		return nil, h.asProblem(err)
	case out.Body.Status == inbox.Waiting:
		return nil, problem(http.StatusServiceUnavailable, CodeNoLeader,
			"cannot submit webhook %s: %s: try again", in.ID, out.Body.Reason)
	case out.Body.Status == inbox.Refused:
		return nil, problem(http.StatusConflict, CodeConflict, "webhook %s was rejected: %s", in.ID, out.Body.Reason)
	}
	return out, nil
}
