package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/workflow/preview"
)

// previewCall plans examples of events, on a node that has git.
var previewCall = peer.Call[preview.Request, preview.Response]{Path: "/node/v1/preview"}

func (n *node) servePreview(ctx context.Context, request preview.Request) (preview.Response, error) {
	if n.worker == nil {
		return preview.Response{}, peer.Errorf(http.StatusNotFound, "git is unavailable because this node runs no jobs")
	}

	response, err := n.worker.Preview(ctx, request)
	if err != nil {
		return response, peer.Errorf(http.StatusBadGateway, "%s", err)
	}
	return response, nil
}

// preview serves a request on this node. A witness tries the other nodes until one succeeds.
func (n *node) preview(ctx context.Context, request preview.Request) (preview.Response, error) {
	if n.worker != nil {
		return n.worker.Preview(ctx, request)
	}

	failure := errors.New("no node that runs jobs is reachable")
	names := n.peers.Workers()
	for _, id := range fsm.Rank(request.Work.Commit.CloneURL, slices.Collect(maps.Keys(names))) {
		response, err := previewCall.On(ctx, n.peers, id, request)
		if err == nil {
			return response, nil
		}
		failure = fmt.Errorf("node %s: %w", names[id], err)
	}
	return preview.Response{}, failure
}
