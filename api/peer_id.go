package api

import (
	"context"
	"net"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

type peerIDKey struct{}

// withPeerID adds the node ID in the certificate of a connection to the cluster port.
func withPeerID(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(interface{ PeerID() string }); ok {
		return context.WithValue(ctx, peerIDKey{}, fsm.NodeID(c.PeerID()))
	}
	return ctx
}

// PeerID returns the node that sent a request, as authenticated by mutual TLS. It returns "" if the request did not
// arrive at the cluster port.
func PeerID(r *http.Request) fsm.NodeID {
	id, _ := r.Context().Value(peerIDKey{}).(fsm.NodeID)
	return id
}
