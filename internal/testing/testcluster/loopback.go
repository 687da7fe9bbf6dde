package testcluster

import (
	"net/netip"
	"os"
	"sync/atomic"
)

var loopbacks atomic.Uint32 // how many were given away

// Loopback is an address of loopback that nobody else has: what a node listens on there is
// its own also while it is down. The process's ID tells two labs that run side by side apart.
func Loopback() string {
	n := uint32(os.Getpid())%(1<<12)<<10 | loopbacks.Add(1)%(1<<10) //nolint:gosec // no ID is negative
	return netip.AddrFrom4([4]byte{127, 64 | byte(n>>16), byte(n >> 8), byte(n)}).String()
}
