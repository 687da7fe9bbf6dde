package api

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

var bundleSummaryCall = peer.Call[digestRequest, bundleSummary]{
	Method: http.MethodGet, Path: BundlePath("{digest}") + "/summary", InURL: true,
}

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

func (h *pushHandler) serveSummary(_ context.Context, request digestRequest) (bundleSummary, error) {
	summary, err := h.readSummary(request.Digest)
	if errors.Is(err, ErrNoBundle) {
		err = problem(http.StatusNotFound, CodeNotFound, "%s", err)
	}
	return summary, err
}

// findSummary returns the summary of a bundle that a live node has now. It asks this node, then the recorded holders,
// then the others.
func (h *pushHandler) findSummary(ctx context.Context, b fsm.Blob) (summary bundleSummary, found bool) {
	summary, err := h.readSummary(b.Digest)
	peers := h.peers.rankedPeers(b.Digest)
	for _, recorded := range []bool{true, false} {
		for _, node := range peers {
			if err != nil && slices.Contains(b.Holders, node) == recorded {
				limited, cancel := context.WithTimeout(ctx, h.peers.timeout)
				summary, err = callPeer(limited, h.peers, bundleSummaryCall, node, digestRequest{b.Digest})
				cancel()
			}
		}
	}
	return summary, err == nil
}
