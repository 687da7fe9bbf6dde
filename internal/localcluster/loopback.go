package localcluster

import (
	"net/netip"
	"os"
	"sync/atomic"
)

var loopbacks atomic.Uint32 // number of addresses allocated

// Loopback returns an unused loopback address, so that no other program takes a node's ports while the node is down.
// The address includes bits of the process ID, which keeps the clusters of concurrent processes apart.
func Loopback() string {
	n := uint32(os.Getpid())%(1<<12)<<10 | loopbacks.Add(1)%(1<<10) //nolint:gosec // process IDs are positive
	return netip.AddrFrom4([4]byte{127, 64 | byte(n>>16), byte(n >> 8), byte(n)}).String()
}
