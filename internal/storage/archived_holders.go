package storage

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// VisitArchived calls visit for each blob of an archived build that lists node as a holder. If none of the listed
// holders is alive, it adds the live nodes that have the blob, because repairs and handoffs are not recorded there.
func (s *Storage) VisitArchived(ctx context.Context, node fsm.NodeID, visit func(fsm.BlobRef, fsm.Blob)) error {
	alive, _, _ := repairMembers{s.deps.Cluster}.Watch()
	reachable := func(id fsm.NodeID) bool { return id.IsBucket() || slices.Contains(alive, id) }
	unreachable := make(map[fsm.BlobKind][]referencedBlob)
	view := s.deps.History.View(ctx, s.deps.State())
	filter := history.BlobFilter{Holders: func(holders []fsm.NodeID) bool { return slices.Contains(holders, node) }}
	for ref, b := range archivedBlobs(view, filter, s.cfg.Logs.Retention) {
		if slices.ContainsFunc(b.Holders, reachable) {
			visit(ref, b)
		} else {
			unreachable[ref.Kind] = append(unreachable[ref.Kind], referencedBlob{ref, b})
		}
	}
	for kind, blobs := range unreachable {
		for batch := range slices.Chunk(blobs, api.MaxHeldDigests) {
			found, err := s.locate(ctx, kind, batch, alive)
			if err != nil {
				return err
			}
			for _, r := range batch {
				r.blob.Holders = slices.Concat(r.blob.Holders, found[r.blob.Digest])
				visit(r.ref, r.blob)
			}
		}
	}
	return view.Err()
}

type referencedBlob struct {
	ref  fsm.BlobRef
	blob fsm.Blob
}

// locate asks nodes which of the blobs they have, and returns the holders by digest.
func (s *Storage) locate(
	ctx context.Context, kind fsm.BlobKind, blobs []referencedBlob, nodes []fsm.NodeID,
) (map[string][]fsm.NodeID, error) {
	request := api.HeldRequest{Kind: kind}
	for _, r := range blobs {
		request.Digests = append(request.Digests, r.blob.Digest)
	}
	found := make(map[string][]fsm.NodeID)
	for _, id := range nodes {
		held, err := s.deps.Peers.HeldBlobs(ctx, id, request)
		if err != nil {
			return nil, err
		}
		for _, digest := range held {
			found[digest] = append(found[digest], id)
		}
	}
	return found, nil
}
