package peer

import (
	"context"
	"io"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// Images requests container images from other nodes. It implements imageshare.Peers.
type Images struct{ client *Client }

// Images returns the client for the routes under api.ImagesPath. It has no timeout for response headers, because a node
// exports a whole image before it responds. The caller sets a deadline.
func (c *Client) Images() Images {
	slow := *c
	slow.transport = c.slowTransport
	return Images{&slow}
}

// Workers returns the names of the other available nodes that run jobs, by ID.
func (i Images) Workers() map[fsm.NodeID]string {
	names := make(map[fsm.NodeID]string)
	for _, m := range i.client.available() {
		if m.Role != cluster.RoleVoterOnly {
			names[fsm.NodeID(m.ID)] = m.Offer.Name
		}
	}
	return names
}

// Get returns the response body of a route under api.ImagesPath.
func (i Images) Get(ctx context.Context, node fsm.NodeID, route string) (io.ReadCloser, error) {
	return i.client.Get(ctx, node, api.ImagesPath+route)
}
