package client

import (
	"errors"
	"net"
)

// dialFailed reports whether the connection was never established, so that the request cannot have arrived.
func dialFailed(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}
