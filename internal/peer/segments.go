package peer

import (
	"context"
	"io"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// FetchSegment downloads a history segment. It returns [ErrNotFound] if the node does not have it.
func (c *Client) FetchSegment(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
	return c.Get(ctx, node, api.SegmentPath(digest))
}

// SendSegment uploads a history segment. It returns after the node has stored the file durably.
func (c *Client) SendSegment(ctx context.Context, node fsm.NodeID, digest string, r io.Reader, size int64) error {
	return c.Put(ctx, node, api.SegmentPath(digest), r, size)
}

// LeaderSegments returns the digests of the history segments in the leader's state.
func (c *Client) LeaderSegments(ctx context.Context) (digests []string, err error) {
	_, err = c.callLeader(ctx, api.ManifestPath, struct{}{}, &digests)
	return digests, err
}

// ByLog returns the available nodes that have the Raft log, and those that do not.
func (c *Client) ByLog() (withLog, without []fsm.NodeID) {
	all := c.available()
	hasLog := func(m cluster.Member) bool { return m.InLog }
	without = slices.DeleteFunc(slices.Clone(all), hasLog).ids()
	return slices.DeleteFunc(all, func(m cluster.Member) bool { return !m.InLog }).ids(), without
}
