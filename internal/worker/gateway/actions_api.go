package gateway

// The artifacts of another run are not in a worker's assignment, and may be archived. The leader therefore gives the
// worker a ticket for each download, in place of the file's holders.

import (
	"context"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/worker/permit"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/internal/workflow/actionsapi"
)

// ticket allows a worker to read a file while an attempt runs.
type ticket struct {
	Attempt fsm.AttemptRef `json:"attempt"`
	File    fsm.Blob       `json:"file"`
}

func (g *Gateway) actionsAPI(ctx context.Context, c worker.ActionsRequest) (actionsapi.Response, error) {
	w, err := g.admitAttempt(ctx, c.Ref)
	if err != nil {
		return actionsapi.Response{}, err
	}
	response, err := g.ActionsAPI(ctx, w.ID, c)
	if err != nil || response.Archive == nil {
		return response, err
	}

	file := *response.Archive
	holder, err := sealHolder(g.Secrets, proof{tunnel.TicketPrefix, w.ID, file.Digest}, ticket{c.Ref, file})
	response.Archive.Holders = []fsm.NodeID{holder}
	return response, err
}

// readableFile returns the file that a worker requests, with its holders.
func (g *Gateway) readableFile(w permit.Worker, name *fileName) (fsm.Blob, error) {
	if name.Ticket == "" {
		return w.File(name.Kind, name.Digest)
	}

	t, ok := openHolder[ticket](g.Secrets, proof{tunnel.TicketPrefix, w.ID, name.Digest}, name.Ticket)
	if !ok || name.Kind != fsm.BlobArchive {
		return fsm.Blob{}, peer.Errorf(http.StatusForbidden, "the ticket is not for this worker and file")
	}
	return t.File, w.Runs(t.Attempt)
}
