package link

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// Deprecated: Use [ServeChecked].
//
//go:fix inline
func Greet(ctx context.Context, h Handler, peer fsm.NodeID, s Stream) error {
	return ServeChecked(ctx, h, peer, s)
}
