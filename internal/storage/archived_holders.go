package storage

import (
	"cmp"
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
	refs, blobs := make(map[fsm.BlobKind][]fsm.BlobRef), make(map[fsm.BlobKind][]fsm.Blob) // without a live holder
	view := s.deps.History.View(ctx, s.deps.State())
	filter := history.BlobFilter{Holders: func(holders []fsm.NodeID) bool { return slices.Contains(holders, node) }}
	for ref, b := range archivedBlobs(view, filter, s.cfg.Logs.Retention) {
		if slices.ContainsFunc(b.Holders, reachable) {
			visit(ref, b)
		} else {
			refs[ref.Kind], blobs[ref.Kind] = append(refs[ref.Kind], ref), append(blobs[ref.Kind], b)
		}
	}
	for kind, remaining := range refs {
		for batch := range slices.Chunk(blobs[kind], api.MaxHeldDigests) {
			found, err := s.locate(ctx, kind, batch, alive)
			if err != nil {
				return err
			}
			for i, b := range batch {
				b.Holders = slices.Concat(b.Holders, found[b.Digest])
				visit(remaining[i], b)
			}
			remaining = remaining[len(batch):]
		}
	}
	return view.Err()
}

// locate asks nodes which of the blobs they have, and returns the holders by digest. It continues after a failure, and
// returns the first.
func (s *Storage) locate(
	ctx context.Context, kind fsm.BlobKind, blobs []fsm.Blob, nodes []fsm.NodeID,
) (holders map[string][]fsm.NodeID, first error) {
	request := api.HeldRequest{Kind: kind}
	for _, b := range blobs {
		request.Digests = append(request.Digests, b.Digest)
	}
	holders = make(map[string][]fsm.NodeID)
	for _, id := range nodes {
		held, err := s.deps.Peers.HeldBlobs(ctx, id, request)
		first = cmp.Or(first, err)
		for _, digest := range held {
			if !slices.Contains(holders[digest], id) {
				holders[digest] = append(holders[digest], id)
			}
		}
	}
	return holders, first
}
