package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
)

// bundleSummaryPath returns the peer route of a bundleSummary, for GET.
func bundleSummaryPath(digest string) string { return BundlePath(digest) + "/summary" }

// bundleSummary holds the fields of a bundle's header that determine whether it can be a base.
type bundleSummary struct {
	PushBase
	PackSize    int64 `json:"pack_size"`   // bytes
	Incremental bool  `json:"incremental"` // it needs commits from other bundles
}

// readSummary reads the header of a local bundle. That counts as a use, which protects the bundle from eviction until
// the new build refers to it.
func (h *pushHandler) readSummary(digest string) (bundleSummary, error) {
	f, size, err := h.bundles.Open(digest)
	if err != nil {
		return bundleSummary{}, err
	}
	defer func() { _ = f.Close() }()
	header, _, err := bundle.ReadHeader(f)
	return bundleSummary{PushBase(header.Base(digest)), size - header.Size, len(header.Needs) > 0}, err
}

func (h *pushHandler) serveSummary(w http.ResponseWriter, r *http.Request) {
	switch summary, err := h.readSummary(r.PathValue("digest")); {
	case errors.Is(err, ErrNoBundle):
		problem(http.StatusNotFound, CodeNotFound, "%s", err).write(w)
	case err != nil:
		h.writeError(w, err)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(summary) // on a write error, the peer asks another node
	}
}

// locate returns a bundle's summary and up to want live nodes that have the bundle now. It asks this node, then the
// recorded holders, then the others.
func (h *pushHandler) locate(ctx context.Context, b fsm.Blob, want int) (summary bundleSummary, holders []fsm.NodeID) {
	if local, err := h.readSummary(b.Digest); err == nil {
		summary, holders = local, append(holders, h.cluster.Self())
	}
	peers := h.peers.rankedPeers(b.Digest)
	for _, recorded := range []bool{true, false} {
		for _, node := range peers {
			if len(holders) == want || slices.Contains(b.Holders, node) != recorded {
				continue
			}
			var remote bundleSummary
			limited, cancel := context.WithTimeout(ctx, h.peers.timeout)
			if h.peers.call(limited, node, http.MethodGet, bundleSummaryPath(b.Digest), &remote) == nil {
				summary, holders = remote, append(holders, node)
			}
			cancel()
		}
	}
	return summary, holders
}

// replicateBase makes sure that two live nodes have a base, if the cluster has two, and returns them. It returns no
// nodes if the base is gone, or if its only copy cannot be read.
func (h *pushHandler) replicateBase(ctx context.Context, b fsm.Blob) ([]fsm.NodeID, error) {
	_, holders := h.locate(ctx, b, 2)
	if len(holders) != 1 {
		return holders, nil
	}
	var err error
	if self := h.cluster.Self(); holders[0] == self {
		holders, err = h.copyBundle(ctx, b.Digest)
	} else {
		holders, err = append(holders, self), h.fetchBundle(ctx, holders[0], b.Digest)
	}
	if err != nil {
		h.log.Warn("cannot replicate the base of a push; asking for a complete bundle", "digest", b.Digest, "error", err)
		return nil, ctx.Err()
	}
	return holders, nil
}

// fetchBundle copies a bundle from another node to this one.
func (h *pushHandler) fetchBundle(ctx context.Context, from fsm.NodeID, digest string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(from)+BundlePath(digest), nil)
	if err != nil {
		return err
	}
	resp, err := h.peers.roundTrip(from, req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("node %s responded with %s", from, resp.Status)
	}
	stored, _, err := h.bundles.Put(ctx, resp.Body, h.bundleLimit)
	if err == nil && stored != digest {
		err = fmt.Errorf("the copy on node %s is corrupt", from)
	}
	return err
}
