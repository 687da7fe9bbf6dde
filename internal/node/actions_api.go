package node

import (
	"context"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/workflow/actionsapi"
)

func (n *node) serveActionsAPI(w http.ResponseWriter, r *http.Request) {
	worker.ActionsCall.Serve(w, r, func(ctx context.Context, c worker.ActionsRequest) (actionsapi.Response, error) {
		return n.actionsAPI(ctx, api.PeerID(r), c)
	})
}

// actionsAPI serves a request for runs if its attempt is a current one of the node or worker that asks.
func (n *node) actionsAPI(ctx context.Context, from fsm.NodeID, c worker.ActionsRequest) (actionsapi.Response, error) {
	s, j, err := n.runningJob(from, c.Ref)
	if err != nil {
		return actionsapi.Response{}, err
	}

	service := actionsapi.Service{
		History: n.history, URL: strings.TrimSuffix(n.cfg.API.URL, "/"),
		Workflows: n.api.WorkflowNames, Resolve: n.api.ResolveDispatch, Propose: n.proposer.Propose,
	}
	return service.Serve(ctx, s, j, c.Request)
}
