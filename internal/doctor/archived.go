package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// A history segment lists the holders that a blob had when its build was archived, and repairs are not recorded there.
// The check reads only the segments that list too few live holders, and asks the live nodes about those blobs.

// maxSuspects limits the blobs that one check looks for, so that it is quick on a large history.
const maxSuspects = api.MaxHeldDigests

// Archive gives access to the blobs of archived builds.
type Archive interface {
	// VisitBlobs calls visit for each unexpired blob whose listed holders match, newest segment first, until visit
	// returns false.
	VisitBlobs(ctx context.Context, s *fsm.State, match func(holders []fsm.NodeID) bool,
		visit func(fsm.BlobRef, fsm.Blob) bool) error
	// HeldBlobs returns those of the requested digests that a node has.
	HeldBlobs(ctx context.Context, node fsm.NodeID, request api.HeldRequest) ([]string, error)
}

// checkArchived counts the logs and artifacts of archived builds that are on fewer than two live nodes.
func (d *Doctor) checkArchived(ctx context.Context, s *fsm.State, status api.Status) []api.Finding {
	if len(s.Manifest().Segments) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var alive []fsm.NodeID
	for _, m := range status.Members {
		if m.Alive {
			alive = append(alive, m.ID)
		}
	}
	suspects, truncated, err := d.findSuspects(ctx, s, alive)
	byCopies := make(map[int]int)
	for kind, holders := range suspects {
		err = cmp.Or(err, d.addHolders(ctx, kind, holders, alive))
		for _, ids := range holders {
			byCopies[len(ids)]++
		}
	}
	if err != nil {
		return []api.Finding{warning("redundancy", "fix the other findings, then run the checks again",
			"cannot check the logs and artifacts of archived builds: %v", err)}
	}
	scope := ""
	if truncated {
		scope = fmt.Sprintf("; checked only the newest %d that lost a holder or had only one", maxSuspects)
	}
	if status.Bucket != nil && byCopies[0]+byCopies[1] > 0 {
		scope += "; they may have been uploaded to the bucket since they were archived"
	}
	return archivedFindings(byCopies[0], byCopies[1], scope)
}

func archivedFindings(unavailable, single int, scope string) (findings []api.Finding) {
	if unavailable > 0 {
		findings = append(findings, warning("redundancy", fixUnavailable,
			"%d logs and artifacts of archived builds are on no live node%s", unavailable, scope))
	}
	if single > 0 {
		findings = append(findings, warning("redundancy", fixSingleCopy,
			"%d logs and artifacts of archived builds are on only one live node%s", single, scope))
	}
	if len(findings) == 0 {
		findings = append(findings, ok("redundancy",
			"the logs and artifacts of archived builds are on two nodes or in the bucket%s", scope))
	}
	return findings
}

// liveHolders maps digests to the live nodes that have the blob.
type liveHolders map[string][]fsm.NodeID

// findSuspects returns up to maxSuspects blobs that list neither two live holders nor the bucket.
func (d *Doctor) findSuspects(ctx context.Context, s *fsm.State, alive []fsm.NodeID,
) (suspects map[fsm.BlobKind]liveHolders, truncated bool, err error) {
	live := func(holders []fsm.NodeID) []fsm.NodeID {
		return slices.DeleteFunc(slices.Clone(holders), func(id fsm.NodeID) bool { return !slices.Contains(alive, id) })
	}
	match := func(holders []fsm.NodeID) bool { // after the timeout, the remaining segments are skipped
		return ctx.Err() == nil && !slices.ContainsFunc(holders, fsm.NodeID.IsBucket) && len(live(holders)) < 2
	}
	suspects = map[fsm.BlobKind]liveHolders{fsm.BlobLog: {}, fsm.BlobArchive: {}}
	count := 0
	err = d.cfg.Archive.VisitBlobs(ctx, s, match, func(ref fsm.BlobRef, b fsm.Blob) bool {
		holders, checked := suspects[ref.Kind]
		if !checked {
			return true
		}
		if truncated = count == maxSuspects; !truncated {
			holders[b.Digest] = live(b.Holders)
			count++
		}
		return !truncated
	})
	return suspects, truncated, cmp.Or(err, ctx.Err())
}

// addHolders asks the live nodes which of the blobs they have, and adds the nodes to holders.
func (d *Doctor) addHolders(ctx context.Context, kind fsm.BlobKind, holders liveHolders, alive []fsm.NodeID) error {
	if len(holders) == 0 {
		return nil
	}
	request := api.HeldRequest{Kind: kind}
	for digest := range holders {
		request.Digests = append(request.Digests, digest)
	}
	type response struct {
		held []string
		err  error
	}
	responses := inParallel(alive, func(id fsm.NodeID) (r response) {
		r.held, r.err = d.cfg.Archive.HeldBlobs(ctx, id, request)
		return r
	})
	for i, r := range responses {
		if r.err != nil {
			return r.err
		}
		for _, digest := range r.held {
			if ids, asked := holders[digest]; asked && !slices.Contains(ids, alive[i]) {
				holders[digest] = append(ids, alive[i])
			}
		}
	}
	return nil
}
